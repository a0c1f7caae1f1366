import "./clients.css";

import { useCallback } from "react";

import { Code } from "../api/error";
import { escapeBytes } from "../lib/bytes";
import { formatId } from "../lib/format";
import { useLoad } from "../lib/load";
import { href, navigate, type Route, route } from "../lib/route";
import { PageHeader } from "../ui/layout";
import { Await, Notice, Placeholder, sentence } from "../ui/states";
import { type Count, type Load, ORDERS, readLoad } from "./load";
import { LoadTable } from "./table";

const POLL_MS = 2000;

const toOrder = (parameter = "") => (Object.hasOwn(ORDERS, parameter) ? (parameter as Count) : undefined);

function Missing({ members }: { members: Load["missing"] }) {
  return members.map(({ id, name, error }) => (
    <Notice key={id} tone="warning">
      <strong>The clients of {name ? escapeBytes(name) : formatId(id)} are not counted.</strong>{" "}
      {error && sentence(escapeBytes(error))}
    </Notice>
  ));
}

export function ClientsPage({ params }: Pick<Route, "params">) {
  // The same function for each order, so that the tables and the focus stay while the next result is read.
  const load = useCallback((signal: AbortSignal) => {
    const { order, totals } = route.get().params;
    return readLoad(toOrder(order), Boolean(totals), signal);
  }, []);
  const loaded = useLoad(load, { everyMs: POLL_MS, version: href("clients", params) });
  const { data, error } = loaded;
  const table = { order: toOrder(params.order), link: (order?: Count) => href("clients", { ...params, order }) };
  return (
    <>
      <PageHeader title="Clients">
        <span className="grow" />
        {data && (
          <label className="inline">
            <input
              type="checkbox"
              checked={Boolean(params.totals)}
              onChange={() => navigate(href("clients", { ...params, totals: params.totals ? "" : "1" }))}
            />
            Totals since the start
          </label>
        )}
      </PageHeader>
      {/* A gateway has no route for a call that it lacks. */}
      {error?.code === Code.unimplemented || error?.code === Code.notFound ? (
        <Placeholder icon="pulse" title="This server does not count load by caller">
          It lacks the call Inspect.Load, which etcd does not have.
        </Placeholder>
      ) : (
        <Await loaded={loaded} denied="This page needs the role root.">
          {(known) => (
            <div className="stack">
              {error && <Notice tone="warning">These figures are out of date. {sentence(error.message)}</Notice>}
              <Missing members={known.missing} />
              <LoadTable kind="callers" load={known} {...table} />
              <LoadTable kind="prefixes" load={known} {...table} />
            </div>
          )}
        </Await>
      )}
    </>
  );
}
