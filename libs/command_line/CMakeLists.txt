# Scans a command line, for the tools as well. It links nothing.
