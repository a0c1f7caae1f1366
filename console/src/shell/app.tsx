import "./shell.css";

import { Component, type ReactNode, useEffect, useRef } from "react";

import { AccessPage } from "../access/page";
import { identify, logOut, session } from "../api/session";
import { ClientsPage } from "../clients/page";
import { distinctProblems } from "../cluster/findings";
import { MonitorContext, useMonitor, usePolledCluster } from "../cluster/monitor";
import { ClusterPage } from "../cluster/page";
import { KeysPage } from "../keys/page";
import { LeasesPage } from "../leases/page";
import { escapeText } from "../lib/bytes";
import { plural } from "../lib/format";
import { useLoad } from "../lib/load";
import { href, route } from "../lib/route";
import { useStore } from "../lib/store";
import { SpacePage } from "../space/page";
import { ignoreRepeatedClick } from "../ui/confirm";
import { Icon } from "../ui/icon";
import { Placeholder } from "../ui/states";
import { isDark, toggleTheme } from "../ui/theme";
import { LoginDialog } from "./login";
import { StaleNotice } from "./stale";

const PAGES = [
  { id: "cluster", title: "Cluster", icon: "cluster", View: ClusterPage },
  { id: "keys", title: "Keys", icon: "key", View: KeysPage },
  { id: "space", title: "Space", icon: "space", View: SpacePage },
  { id: "clients", title: "Clients", icon: "pulse", View: ClientsPage },
  { id: "leases", title: "Leases", icon: "clock", View: LeasesPage },
  { id: "access", title: "Access", icon: "user", View: AccessPage },
] as const;

/** Keeps the navigation usable if a page throws. */
class Boundary extends Component<{ children: ReactNode }, { message?: string }> {
  override state: { message?: string } = {};
  static getDerivedStateFromError = (thrown: unknown) => ({ message: String(thrown) });

  override render() {
    if (this.state.message === undefined) return this.props.children;
    return (
      <Placeholder icon="warning" title="This page has failed">
        {this.state.message}
      </Placeholder>
    );
  }
}

function Health() {
  const { data, error } = useMonitor();
  const { needsLogin } = useStore(session);
  // Without a valid token, the last state may be out of date.
  if (!data || needsLogin) return null;
  const findings = distinctProblems(data.cluster, Date.now());
  const tone = error || findings[0]?.isError ? "error" : findings.length > 0 ? "warning" : "good";
  return (
    <a href={href("cluster")}>
      <span className={`dot ${tone}`} />
      {error ? "Disconnected" : findings.length > 0 ? plural(findings.length, "problem") : "Healthy"}
    </a>
  );
}

function Sidebar({ current }: { current: string }) {
  const { user, hasToken } = useStore(session);
  const dark = useStore(isDark);
  return (
    <aside className="sidebar">
      <div className="brand">
        <img src="icon.svg" alt="" />
        Quorate
      </div>
      <nav aria-label="Pages">
        {PAGES.map(({ id, title, icon }) => (
          <a key={id} href={href(id)} aria-current={id === current ? "page" : undefined}>
            <Icon name={icon} />
            {title}
          </a>
        ))}
      </nav>
      <footer>
        <Health />
        {user && (
          <div title={escapeText(user)}>
            <Icon name="user" />
            <span className="ellipsis">{escapeText(user)}</span>
          </div>
        )}
        <button onClick={toggleTheme}>
          <Icon name="moon" />
          {dark ? "Light theme" : "Dark theme"}
        </button>
        {hasToken && (
          <button onClick={logOut}>
            <Icon name="exit" />
            Log out
          </button>
        )}
      </footer>
    </aside>
  );
}

export function App() {
  const { page, params } = useStore(route);
  const { needsLogin, hasToken } = useStore(session);
  const main = useRef<HTMLElement>(null);
  const current = PAGES.find(({ id }) => id === page);
  const monitor = usePolledCluster(page === "cluster");
  useLoad(identify, { everyMs: Infinity });
  useEffect(() => {
    document.title = current ? `${current.title} · Quorate` : "Quorate";
  }, [current]);

  return (
    <MonitorContext.Provider value={monitor}>
      <div className="shell" onClickCapture={ignoreRepeatedClick}>
        <button className="button skip" onClick={() => main.current?.focus()}>
          Skip to the content
        </button>
        <Sidebar current={page} />
        <main ref={main} tabIndex={-1}>
          <StaleNotice />
          <Boundary key={page}>
            {needsLogin && !hasToken ? null : current ? (
              <current.View params={params} />
            ) : (
              <Placeholder icon="search" title="There is no such page" />
            )}
          </Boundary>
        </main>
        {needsLogin && <LoginDialog />}
      </div>
    </MonitorContext.Provider>
  );
}
