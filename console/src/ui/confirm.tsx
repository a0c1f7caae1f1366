// A question must not be answered by the click that raised it, although its button may appear under the pointer.
import { type MouseEvent, type ReactNode, useEffect, useState } from "react";

/** A touch screen and a keyboard do not count repetitions, so for them the button is disabled at first. */
const DELAY_MS = 600;

/** Drops the second click of a double click on a button of a form or a dialog, however late it comes. */
export function ignoreRepeatedClick(event: MouseEvent): void {
  const { detail, target } = event;
  if (detail < 2 || !(target instanceof Element) || !target.closest(":is(form, dialog) .button")) return;
  event.preventDefault();
  event.stopPropagation();
}

interface ConfirmProps {
  /** Changes when another question is asked. */
  question: unknown;
  tone?: string;
  disabled: boolean;
  onClick: () => void;
  children: ReactNode;
}

/** The button that answers a question with yes. */
export function Confirm({ question, tone = "danger", disabled, onClick, children }: ConfirmProps) {
  const [ready, setReady] = useState<{ question: unknown }>();
  useEffect(() => {
    const timer = setTimeout(() => setReady({ question }), DELAY_MS);
    return () => clearTimeout(timer);
  }, [question]);
  const isReady = ready !== undefined && ready.question === question;
  return (
    <button type="button" className={`button ${tone}`} disabled={disabled || !isReady} onClick={onClick}>
      {children}
    </button>
  );
}
