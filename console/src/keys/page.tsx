import "./keys.css";

import { useMemo } from "react";

import { permittedRanges } from "../api/auth";
import { useLoad } from "../lib/load";
import { href, type Route } from "../lib/route";
import { KeyText, PageHeader, Search } from "../ui/layout";
import { Await } from "../ui/states";
import { KeysContext, useKeys } from "./context";
import { KeyPane } from "./key_pane";
import { PrefixPane } from "./prefix_pane";
import { Tree } from "./tree";
import { useAllUnsaved } from "./unsaved";

function Drafts() {
  const { link } = useKeys();
  const drafts = useAllUnsaved();
  if (drafts.length === 0) return null;
  return (
    <nav className="drafts" aria-label="Unsaved drafts">
      <strong className="text-warning">Unsaved drafts</strong>
      {drafts.map(({ id, name, base }) => (
        <a key={id} href={link(base ? { key: name, view: "edit" } : { prefix: name, view: "new" })}>
          <KeyText name={base ? name : `${name} (new key)`.trimStart()} />
        </a>
      ))}
    </nav>
  );
}

export function KeysPage({ params }: Pick<Route, "params">) {
  const { search = "", key, prefix = search, view } = params;
  const { data, error } = useLoad(permittedRanges);
  const scope = useMemo(() => data && { ...data, search }, [data, search]);
  return (
    <>
      <PageHeader title="Keys" />
      <Await loaded={{ data: scope, error }}>
        {(value) => (
          <KeysContext.Provider value={value}>
            <div className="browser">
              <section className="card" aria-label="Tree">
                <Search label="Search by prefix" value={search} link={(text) => href("keys", { search: text })} />
                <Tree selection={{ path: key ?? prefix, isPrefix: key === undefined }} />
                <Drafts />
              </section>
              <section className="card pane" aria-label="Details">
                {key ? (
                  <KeyPane key={key} name={key} view={view} />
                ) : (
                  <PrefixPane key={prefix} prefix={prefix} view={view} />
                )}
              </section>
            </div>
          </KeysContext.Provider>
        )}
      </Await>
    </>
  );
}
