// The pages work without this script. It adds the user's time zone, keyboard shortcuts, copying, the selection
// of rows, the protection of typed text, live updates and failover. It never stores typed text, which can hold secrets.
"use strict";
(() => {
  const body = document.body, main = document.getElementById("main");
  const $ = (id) => document.getElementById(id);
  const create = (tag, properties) => Object.assign(document.createElement(tag), properties);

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

  // "/" goes to the search box, j and k to the next and the previous row, and the arrow keys along the bars of a chart.
  document.addEventListener("keydown", (e) => {
    if (e.ctrlKey || e.metaKey || e.altKey || /^(INPUT|TEXTAREA|SELECT)$/.test(e.target.tagName)) return;
    if (e.key === "/") {
      const box = document.querySelector("input[type=search]");
      if (box) { e.preventDefault(); box.focus(); box.select(); }
    } else if (e.key === "j" || e.key === "k") {
      const rows = [...main.querySelectorAll(".rows a, td a")];
      const at = rows.indexOf(document.activeElement) + (e.key === "j" ? 1 : -1);
      if (rows[at]) rows[at].focus();
    } else if (/^Arrow(Left|Right)$/.test(e.key) && e.target.matches(".plot li")) {
      e.preventDefault();
      (e.key === "ArrowLeft" ? e.target.previousElementSibling : e.target.nextElementSibling)?.focus();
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

  // syncControls derives the state of controls from the user's input. A live update resets that state.
  const syncControls = () => {
    for (const all of main.querySelectorAll("[data-pick-all]")) {
      const boxes = [...all.form.querySelectorAll("input[name=ids]")], picked = boxes.filter((box) => box.checked).length;
      all.closest("label").hidden = false;
      all.checked = picked > 0 && picked === boxes.length;
      all.indeterminate = picked > 0 && !all.checked;
      all.form.querySelector("[data-picked]").textContent = picked + " selected:";
      for (const button of all.form.querySelectorAll(".actionbar button")) button.disabled = picked === 0;
    }
    if ($("push")) { // the preview and the consent apply only to the previewed text
      $("edited").hidden = !isTyped($("text"));
      for (const control of $("push").querySelectorAll("input, select, button")) control.disabled = isTyped($("text"));
    }
  };
  main.addEventListener("input", (e) => {
    if (e.target.matches("[data-pick-all]")) for (const box of e.target.form.querySelectorAll("input[name=ids]")) box.checked = e.target.checked;
    syncControls();
  });

  const textFields = () => [...document.querySelectorAll("textarea, input")].filter((field) =>
    !field.readOnly && !/checkbox|radio|hidden|submit/.test(field.type));
  const isTyped = (field) => field.value !== field.defaultValue;
  const isInPost = (field) => field.form?.method === "post";

  // A form that the node has refused comes back with the text as its default. The node keeps a previewed draft, as long as it responds.
  const wasRefused = performance.getEntriesByType("navigation")[0]?.responseStatus >= 400;
  const isDraftAtRisk = (form) => form.id === "draft" && (!("kept" in form.dataset) || $("gone")?.hidden === false);
  const unsavedFields = () => textFields().filter((field) =>
    isInPost(field) && field.value !== "" && (isTyped(field) || wasRefused || isDraftAtRisk(field.form)));
  const hasText = () => textFields().some(isTyped) || !!$("draft")?.elements.text.value || !!$("rescued");
  if ($("draft")) $("text").value = $("text").value; // from now on, an update of its default does not change it
  syncControls();

  // The browser asks before it leaves unsaved text, except that of the form which is being submitted, cancelled or moved.
  let released = null;
  addEventListener("beforeunload", (e) => {
    if ($("rescued") || unsavedFields().some((field) => field.form !== released)) e.preventDefault();
    released = null;
  });
  main.addEventListener("input", () => { released = null; });
  main.addEventListener("click", (e) => {
    if (e.target.closest("a")?.textContent === "Cancel") released = e.target.closest("form");
  });

  // warn shows a notice above the content, where updates do not reach it.
  const warn = (id, ...content) => {
    $(id)?.remove();
    const notice = create("p", { id, className: "gone", role: "alert" });
    notice.append(...content);
    main.before(notice);
    return notice;
  };
  const warnOfEndedSession = () => $("ended") ?? warn("ended", create("b", { textContent: "Your session has ended." }), " Your text is still here. ",
    create("a", { href: "/login", target: "_blank", textContent: "Log in in a new tab" }), ", and then continue on this page.");

  // A form with text is submitted only if it would arrive. findObstacle shows the reason why not, and resolves to that notice.
  const findObstacle = async (form) => {
    $("unsent")?.remove();
    try {
      const response = await fetch("/session", { signal: AbortSignal.timeout(15000) });
      if (response.status === 401) return warnOfEndedSession();
      $("ended")?.remove();
      if (response.status === 404) return null; // a node of an older version has taken over the address
      const { maxFormBytes } = await response.json();
      const size = String(new URLSearchParams(new FormData(form))).replaceAll("%0A", "%0D%0A").length;
      return size > maxFormBytes ? warn("unsent", "Nothing was sent, because the text is too large for the web UI.") : null;
    } catch {
      return warn("unsent", "Nothing was sent, because the node is not responding. Your text is still here. Try again, or copy it to another node.");
    }
  };
  let checking = false, checked = false;
  document.addEventListener("submit", async (e) => {
    const form = e.target;
    if (checked || !textFields().some((field) => isInPost(field) && field.form === form && field.value !== "")) return;
    e.preventDefault();
    if (checking) return;
    checking = true;
    const obstacle = await findObstacle(form);
    checking = false;
    if (obstacle) return obstacle.scrollIntoView({ block: "center" });
    if (e.submitter && (e.submitter.form !== form || e.submitter.disabled)) return; // the page has changed meanwhile
    released = form;
    checked = true;
    form.requestSubmit(e.submitter);
    checked = false;
  });

  if (!body.dataset.live) return;

  // Times in milliseconds. A node sends an event every two seconds.
  const maxHold = 3000, reconnectAfter = 5000, silentAfter = 6000, staleAfter = 9000, moveAfter = 3000;

  // An update keeps every element that the new content also has, and with it the focus, typed text, selected rows and
  // open details. A link, form or button is only kept if it still leads to the same place. A row is identified by its
  // checkbox or first link, and a card or details by its title without the numbers.
  const subjectOf = (element) => {
    if (element.matches("input[type=checkbox]")) return element.value;
    if (element.matches("button")) return element.textContent;
    if (element.matches("li, tr")) return element.querySelector("input[type=checkbox]")?.value ?? element.querySelector("a")?.getAttribute("href");
    if (element.matches("section:not([id]), details:not([id])")) return element.querySelector("h2, summary")?.textContent.replace(/[\d,.]+|s\b/g, "");
    return [...element.querySelectorAll(":scope > input[type=hidden]")].map((input) => input.value).join("\n");
  };
  const keyOf = (node) => node.nodeType !== Node.ELEMENT_NODE ? node.nodeName :
    [node.nodeName, ...["id", "name", "href", "action", "formaction"].map((name) => node.getAttribute(name)), subjectOf(node)].join("\n");
  const update = (old, now) => {
    if (old.isEqualNode(now)) return;
    if (old.nodeType !== Node.ELEMENT_NODE) {
      old.data = now.data;
      if (!old.parentElement.matches("h1")) old.parentElement.classList.add("fresh"); // a headline's class selects its icon
      return;
    }
    for (const { name } of [...old.attributes]) if (name !== "open" && !now.hasAttribute(name)) old.removeAttribute(name);
    for (const { name, value } of now.attributes) if (name !== "open" && old.getAttribute(name) !== value) old.setAttribute(name, value);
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

  // updateMain also restores the user's input in elements that have been replaced, as when a row moves to another list.
  const updateMain = (page) => {
    const focused = document.activeElement, typed = textFields().filter(isTyped), posted = typed.filter(isInPost);
    const opened = [...main.querySelectorAll("details[open]")];
    const keys = new Map([focused, ...typed, ...opened].map((element) => [element, keyOf(element)]));
    update(main, page);
    const successorOf = (element) => {
      if (element.isConnected) return element;
      const same = [...main.querySelectorAll(element.localName)].filter((other) => keyOf(other) === keys.get(element));
      return same.length === 1 ? same[0] : null;
    };
    for (const details of opened.map(successorOf)) if (details) details.open = true;
    for (const field of typed.filter((field) => !field.isConnected)) {
      const successor = successorOf(field);
      if (successor) successor.value = field.value;
      else if (posted.includes(field)) rescue(field.value);
    }
    syncControls();
    if (focused !== document.activeElement) successorOf(focused)?.focus({ preventScroll: true });
  };
  const rescue = (value) => ($("rescued") ?? warn("rescued", "This page no longer has the form in which you were typing. Copy your text before you leave."))
    .append(create("textarea", { value, readOnly: true, rows: 6, className: "code", autocomplete: "off", ariaLabel: "Your text" }));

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
      const headline = main.querySelector("h1").textContent;
      pending = null;
      updateMain(page);
      if (main.querySelector("h1").textContent !== headline) say(main.querySelector("h1").textContent);
    }
    if (pending === null && asof) $("asof").textContent = $("last").textContent = asof;
  };

  // The browser sends the session cookie only to this host. A node with another name needs the token, which is
  // posted so that it appears in no URL. reach resolves to a function that opens the page there, and fails if the
  // node does not respond, its certificate is not trusted, or the user would have to log in again.
  let token = "";
  const reach = async (address) => {
    const to = new URL(address), options = { cache: "no-store", signal: AbortSignal.timeout(3000) };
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
      const form = create("form", { method: "post", action, hidden: true });
      form.append(...Object.entries(fields).map(([name, value]) => create("input", { type: "hidden", name, value })));
      document.head.append(create("meta", { name: "referrer", content: "strict-origin" })); // or Origin would be null
      body.append(form);
      form.submit();
    };
  };
  // moveDraft hands the text in the editor to the node of a link, and resolves to the address at which to continue.
  const moveDraft = async (link) => {
    const form = $("draft"), text = form?.elements.text.value;
    if (!text || !token || link.protocol !== location.protocol) return link.href;
    const response = await fetch(new URL("/resume/draft", link.href),
      { method: "POST", body: [token, form.elements.since.value, text].join("\n"), signal: AbortSignal.timeout(10000) }).catch(() => null);
    if (!response?.ok) return link.href; // the browser asks before it leaves
    const address = new URL(await response.text(), link.href).href;
    if (form.elements.text.value === text) released = form;
    return address;
  };
  $("links").addEventListener("click", async (e) => {
    const link = e.target.closest("a");
    if (!link || e.ctrlKey || e.metaKey || e.shiftKey) return;
    e.preventDefault();
    moveAt = Infinity;
    const address = await moveDraft(link);
    reach(address).then((open) => open(), () => location.assign(address));
  });

  // heardAt is when the node last sent anything, and currentAt when it last confirmed the content. moveAt is the
  // time of the next attempt to fail over, or 0 while the node responds.
  let events = null, retryAt = 0, heardAt = Date.now(), currentAt = Date.now(), moveAt = 0;
  const disconnect = () => {
    events?.close();
    events = null;
  };
  const endSession = () => {
    disconnect();
    heardAt = Date.now();
    if (hasText()) warnOfEndedSession();
    else location.reload();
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
    on("over", endSession);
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
      $("ended")?.remove();
      token = node.token;
      for (const name of document.querySelectorAll("[data-node]")) name.textContent = node.name;
      const links = node.others.map(({ Name, To }) => create("a", { href: To, textContent: Name }));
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
      if (response?.status === 401) endSession();
    };
  };

  // A node that hangs or loses power closes no connection, so only the time since its last event reveals it.
  const watch = () => {
    if (document.hidden) return;
    const now = Date.now(), silent = now - heardAt > silentAfter + ($("ended") ? reconnectAfter : 0);
    if (now >= retryAt) connect();
    show();
    const cause = silent ? "is not responding" : "cannot get current data";
    if ($("cause").textContent !== cause) $("cause").textContent = cause;
    $("gone").hidden = !silent && (!!$("ended") || now - currentAt <= staleAfter);
    moveAt = silent ? moveAt || now + moveAfter : 0;
    if (!silent || now < moveAt || hasText()) return; // moving would lose the text
    moveAt = Infinity;
    Promise.any([...$("links").querySelectorAll("a")].map((link) => reach(link.href))).then((open) => {
      if (moveAt && !hasText()) open();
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
