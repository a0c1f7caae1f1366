// The report's page as a string. CMakeLists.txt names the file.
asm(".pushsection .rodata\n"
    ".globl quorate_report_page\n"
    "quorate_report_page: .incbin \"" QUORATE_REPORT_PAGE
    "\"\n.byte 0\n"
    ".ascii \"" QUORATE_EMBEDDED_HASH
    "\"\n"
    ".popsection");
