// The pages work without this script. It adds the user's time zone, keyboard shortcuts, copying,
// live updates and failover.
"use strict";
(() => {
  const body = document.body, main = document.getElementById("main");
  const $ = (id) => document.getElementById(id);

  // Times are written by the server, in the zone that the cookie names.
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  if (zone && body.dataset.zone && body.dataset.zone !== zone) {
    document.cookie = "zone=" + encodeURIComponent(zone) + ";path=/;max-age=31536000;samesite=lax";
    if (!sessionStorage.zoned) {
      sessionStorage.zoned = "1";
      location.reload();
      return;
    }
  }

  // "/" goes to the search box, j and k to the next and the previous row.
  document.addEventListener("keydown", (e) => {
    if (e.ctrlKey || e.metaKey || e.altKey || /^(INPUT|TEXTAREA|SELECT)$/.test(e.target.tagName)) return;
    if (e.key === "/") {
      const box = document.querySelector("input[type=search]");
      if (box) { e.preventDefault(); box.focus(); box.select(); }
    } else if (e.key === "j" || e.key === "k") {
      const rows = [...main.querySelectorAll(".rows a, td a")];
      const at = rows.indexOf(document.activeElement) + (e.key === "j" ? 1 : -1);
      if (rows[at]) rows[at].focus();
    }
  });

  // The second click of a double click may land on the next page, and confirm what the user has not seen.
  document.addEventListener("click", (e) => {
    if (e.detail > 1 && e.target.closest("form[method=post] button")) e.preventDefault();
  });

  const say = (text) => { $("news").textContent = text; };

  document.addEventListener("click", async (e) => {
    const button = e.target.closest("[data-copy]");
    if (!button) return;
    const text = $(button.dataset.copy);
    e.preventDefault();
    try {
      await navigator.clipboard.writeText(text.value);
      const name = button.textContent;
      button.textContent = "Copied";
      say("Copied");
      setTimeout(() => { button.textContent = name; }, 1500);
    } catch {
      button.parentElement.open = true; // whoever may not write there copies by hand
      text.select();
    }
  });

  if (!body.dataset.live) return;

  // Times in milliseconds. A node sends an event every two seconds.
  const maxHold = 3000, reconnectAfter = 5000, silentAfter = 6000, staleAfter = 9000, moveAfter = 3000;

  // An update keeps every element that the new content also has, and with it the focus, typed text and open
  // details. A link or form is only kept if it still leads to the same place.
  const keyOf = (node) => node.nodeType !== Node.ELEMENT_NODE ? node.nodeName :
    [node.nodeName, ...["id", "name", "href", "action"].map((name) => node.getAttribute(name)),
      ...[...node.querySelectorAll(":scope > input[type=hidden]")].map((input) => input.value)].join("\n");
  const update = (old, now) => {
    if (old.isEqualNode(now)) return;
    if (old.nodeType !== Node.ELEMENT_NODE) {
      old.data = now.data;
      old.parentElement.classList.add("fresh");
      return;
    }
    for (const { name } of [...old.attributes]) if (name !== "open" && !now.hasAttribute(name)) old.removeAttribute(name);
    for (const { name, value } of now.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    const unused = new Map();
    for (const child of [...old.childNodes].reverse()) {
      const key = keyOf(child);
      if (!unused.has(key)) unused.set(key, []);
      unused.get(key).push(child);
    }
    const pairs = [...now.childNodes].map((child) => [unused.get(keyOf(child))?.pop(), child]);
    for (const children of unused.values()) children.forEach((child) => child.remove());
    let next = old.firstChild;
    for (const [kept, child] of pairs) {
      if (kept === next) next = next.nextSibling;
      else old.insertBefore(kept ?? child, next);
      if (kept) update(kept, child);
    }
  };

  // An update waits briefly while the user points at a control or selects text. A pointer that rests where it
  // clicked on the previous page does not count, so it must have moved.
  let pointing = false;
  main.addEventListener("pointermove", (e) => { pointing = !!e.target.closest("a, button, summary, input, textarea, select"); });
  main.addEventListener("pointerout", () => { pointing = false; });
  const isBusy = () => pointing || (!getSelection().isCollapsed && main.contains(getSelection().anchorNode));

  // pending is content that has not been shown since pendingSince, and asof the time of the latest update.
  let pending = null, pendingSince = 0, asof = null;
  const show = () => {
    if (pending !== null && (!isBusy() || Date.now() - pendingSince >= maxHold)) {
      const page = new DOMParser().parseFromString('<main id="main">' + pending + "</main>", "text/html").querySelector("main");
      const headline = main.querySelector("h1").textContent, focused = document.activeElement;
      pending = null;
      update(main, page);
      if (focused !== document.activeElement) focused.focus({ preventScroll: true }); // it has been moved
      if (main.querySelector("h1").textContent !== headline) say(main.querySelector("h1").textContent);
    }
    if (pending === null && asof) $("asof").textContent = $("last").textContent = asof;
  };

  // The browser sends the session cookie only to this host. A node with another name needs the token, which is
  // posted so that it appears in no URL. reach resolves to a function that opens the page there, and fails if the
  // node does not respond, its certificate is not trusted, or the user would have to log in again.
  let token = "";
  const reach = async (link) => {
    const to = new URL(link.href), options = { cache: "no-store", signal: AbortSignal.timeout(3000) };
    if (to.origin === location.origin) throw new Error("the nodes share one address");
    if (to.hostname === location.hostname || !("session" in body.dataset)) {
      await fetch(new URL("/look/icon.svg", to), { ...options, mode: "no-cors" });
      return () => location.replace(to);
    }
    if (to.protocol !== location.protocol) throw new Error("the token would be sent without TLS");
    const action = new URL("/resume", to), fields = { token, to: to.pathname + to.search };
    const response = await fetch(action, { ...options, method: "POST", body: new URLSearchParams({ ...fields, check: "1" }) });
    if (response.status !== 204) throw new Error("the token was refused");
    return () => {
      const create = (tag, properties) => Object.assign(document.createElement(tag), properties);
      const form = create("form", { method: "post", action, hidden: true });
      form.append(...Object.entries(fields).map(([name, value]) => create("input", { type: "hidden", name, value })));
      document.head.append(create("meta", { name: "referrer", content: "strict-origin" })); // or Origin would be null
      body.append(form);
      form.submit();
    };
  };
  $("links").addEventListener("click", (e) => {
    const link = e.target.closest("a");
    if (!link || e.ctrlKey || e.metaKey || e.shiftKey) return;
    e.preventDefault();
    moveAt = Infinity;
    reach(link).then((open) => open(), () => location.assign(link.href));
  });

  // heardAt is when the node last sent anything, and currentAt when it last confirmed the content. moveAt is the
  // time of the next attempt to fail over, or 0 while the node responds.
  let events = null, retryAt = 0, heardAt = Date.now(), currentAt = Date.now(), moveAt = 0;
  const disconnect = () => {
    events?.close();
    events = null;
  };
  const connect = () => {
    disconnect();
    retryAt = Date.now() + reconnectAfter;
    events = new EventSource(body.dataset.live);
    const on = (name, handle) => events.addEventListener(name, (e) => {
      heardAt = Date.now();
      retryAt = heardAt + reconnectAfter;
      handle(e.data);
    });
    on("wait", () => {});
    on("over", () => location.reload()); // the session has ended
    on("main", (data) => {
      if (pending === null) pendingSince = Date.now();
      pending = JSON.parse(data);
    });
    on("asof", (data) => {
      asof = data;
      currentAt = Date.now();
      show();
    });
    on("node", (data) => {
      const node = JSON.parse(data);
      token = node.token;
      for (const name of document.querySelectorAll("[data-node]")) name.textContent = node.name;
      const links = node.others.map(({ Name, To }) => Object.assign(document.createElement("a"), { href: To, textContent: Name }));
      $("links").replaceChildren(...links.flatMap((link) => [", ", link]).slice(1));
      $("others").hidden = links.length === 0;
    });
    events.onerror = async () => {
      const refused = events.readyState === EventSource.CLOSED;
      disconnect();
      retryAt = Date.now() + (refused ? reconnectAfter : 1000);
      if (!refused) return;
      const response = await fetch(body.dataset.live).catch(() => null); // EventSource hides the status
      response?.body?.cancel();
      if (response?.status === 401) location.reload();
    };
  };

  // A node that hangs or loses power closes no connection, so only the time since its last event reveals it.
  const hasTyped = () => [...document.querySelectorAll("input, textarea")].some((field) =>
    field.type === "textarea" ? !field.readOnly && field.value !== "" : field.value !== field.defaultValue && !/checkbox|radio/.test(field.type));
  const watch = () => {
    if (document.hidden) return;
    const now = Date.now(), silent = now - heardAt > silentAfter;
    if (now >= retryAt) connect();
    show();
    const cause = silent ? "is not responding" : "cannot get current data";
    if ($("cause").textContent !== cause) $("cause").textContent = cause;
    $("gone").hidden = !silent && now - currentAt <= staleAfter;
    moveAt = silent ? moveAt || now + moveAfter : 0;
    if (!silent || now < moveAt || hasTyped()) return; // moving would lose the text
    moveAt = Infinity;
    Promise.any([...$("links").querySelectorAll("a")].map(reach)).then((open) => {
      if (moveAt && !hasTyped()) open();
      moveAt &&= Date.now() + 10 * moveAfter; // in case that page does not load
    }, () => { moveAt &&= Date.now() + moveAfter; });
  };

  // A hidden page has no stream, so it costs the node nothing.
  document.addEventListener("visibilitychange", () => {
    if (document.hidden) return disconnect();
    if ($("gone").hidden) heardAt = currentAt = Date.now();
    connect();
  });
  addEventListener("pagehide", disconnect);
  setInterval(watch, 500);
  connect();
})();
