// The forms in which a value can be shown. Indenting JSON and decoding protobuf lose details, and the others do not.
import { type Decoded, hexDump, plainText } from "./decode";

export type Form = "Decoded" | "Text" | "Bytes";

/** The forms that all `values` have, the most readable first. */
export function formsOf(values: Decoded[]): Form[] {
  const isDecoded = values.some(({ format }) => format === "JSON" || format === "protobuf");
  const isText = values.every(({ format }) => format === "JSON" || format === "text");
  return [...(isDecoded ? ["Decoded" as const] : []), ...(isText ? ["Text" as const] : []), "Bytes"];
}

export function textOf(value: Decoded, form: Form): string {
  if (form === "Decoded") return value.toText();
  return form === "Text" ? (plainText(value.bytes) ?? "") : hexDump(value.bytes);
}

interface FormBarProps {
  note: string;
  forms: Form[];
  form: Form;
  onChange: (form: Form) => void;
}

export function FormBar({ note, forms, form, onChange }: FormBarProps) {
  return (
    <div className="form-bar">
      <span className="muted grow">{note}</span>
      {forms.length > 1 &&
        forms.map((one) => (
          <button key={one} type="button" aria-pressed={one === form} onClick={() => onChange(one)}>
            {one}
          </button>
        ))}
    </div>
  );
}
