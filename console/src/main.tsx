import { createRoot } from "react-dom/client";

import "./ui/theme.css";
import "./ui/controls.css";
import { App } from "./shell/app";

const root = document.getElementById("root");
if (root) createRoot(root).render(<App />);
