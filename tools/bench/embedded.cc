// The report's page and Chart.js as strings. CMakeLists.txt names the files.
asm(".pushsection .rodata\n"
    ".globl quorate_report_page, quorate_chart_js\n"
    "quorate_report_page: .incbin \"" QUORATE_REPORT_PAGE
    "\"\n.byte 0\n"
    "quorate_chart_js: .incbin \"" QUORATE_CHART_JS
    "\"\n.byte 0\n"
    ".ascii \"" QUORATE_EMBEDDED_HASH
    "\"\n"
    ".popsection");
