// Something in a cluster that needs attention.

export interface Finding {
  /** Something does not work now. Otherwise it is a warning. */
  isError: boolean;
  /** As `quoratectl status` names it. */
  kind: string;
  /** The ID, if it concerns a single member. */
  member?: string;
  problem: string;
  advice: string;
  /** The page that helps with it. */
  page?: "space" | "clients";
}

export const error = (kind: string, problem: string, advice = ""): Finding => ({
  isError: true,
  kind,
  problem,
  advice,
});
export const warning = (kind: string, problem: string, advice = ""): Finding => ({
  isError: false,
  kind,
  problem,
  advice,
});
