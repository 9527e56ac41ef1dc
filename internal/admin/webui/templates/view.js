// The pages are complete without this. It adds: the reader's time zone, keys, copying, and
// changes as they happen, which never move what is being read, pointed at or typed in.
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

  // busy: somebody reads closely, points at something that can be clicked, or types.
  let over = null, waiting = null, asof = null;
  // A pointer that rests where it clicked on the previous page does not count, so it must have moved.
  main.addEventListener("pointermove", (e) => { over = e.target.closest("a, button, summary, input, textarea, select"); });
  main.addEventListener("pointerleave", () => { over = null; show(); });
  main.addEventListener("pointerout", () => { over = null; });
  const busy = () => {
    const at = document.activeElement;
    const chosen = getSelection();
    return over || (at && at !== body && main.contains(at)) || main.querySelector("details[open]") ||
      (chosen && !chosen.isCollapsed && main.contains(chosen.anchorNode));
  };

  // Only what differs is exchanged, so that the rest keeps its place.
  const renew = (old, now) => {
    if (old.isEqualNode(now)) return;
    const a = [...old.children], b = [...now.children];
    const alike = old.tagName === now.tagName && a.length === b.length && a.length > 0 &&
      a.every((x, i) => x.tagName === b[i].tagName) && ![...old.childNodes, ...now.childNodes].some((n) => n.nodeType === 3 && n.data.trim());
    if (alike) {
      for (const { name, value } of now.attributes) old.setAttribute(name, value);
      a.forEach((x, i) => renew(x, b[i]));
      return;
    }
    if (old === main) { main.replaceChildren(...now.childNodes); return; }
    now.classList.add("fresh");
    old.replaceWith(now);
  };
  const show = () => {
    if (waiting && !busy()) exchange();
    if (!waiting && asof) $("asof").textContent = $("last").textContent = asof; // the time of what is shown
  };
  const exchange = () => {
    const page = new DOMParser().parseFromString("<main>" + waiting + "</main>", "text/html").querySelector("main");
    waiting = null;
    const before = main.querySelector("h1").textContent;
    page.id = "main";
    renew(main, page);
    const after = main.querySelector("h1").textContent;
    if (after !== before) say(after);
  };
  setInterval(show, 500);

  // When the node stays away, the page goes on at another one that answers: not while somebody reads closely.
  let away = 0;
  setInterval(async () => {
    away = $("gone").hidden || document.hidden ? 0 : away + 1;
    if (away < 3 || busy()) return;
    const answers = async (a) => {
      await fetch(new URL("/look/icon.svg", a.href), { mode: "no-cors", cache: "no-store", signal: AbortSignal.timeout(1500) });
      return a.href;
    };
    await Promise.any([...$("gone").querySelectorAll("a")].map(answers)).then((to) => location.replace(to), () => {});
  }, 2000);

  // Nobody looks at a page that is hidden: it costs the node nothing.
  let events = null;
  const close = () => { if (events) events.close(); events = null; };
  const open = () => {
    close();
    events = new EventSource(body.dataset.live);
    events.addEventListener("main", (e) => { waiting = JSON.parse(e.data); show(); });
    events.addEventListener("asof", (e) => {
      asof = e.data;
      show();
      $("gone").hidden = true;
    });
    events.addEventListener("over", () => location.reload()); // the session has ended
    events.onerror = () => { $("gone").hidden = false; };
  };
  document.addEventListener("visibilitychange", () => (document.hidden ? close() : open()));
  addEventListener("pagehide", close);
  open();
})();
