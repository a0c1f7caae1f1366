# The toolchain of the fuzzers and of ./dev lint: clang 14, or else the system's default clang.
find_program(CMAKE_C_COMPILER NAMES clang-14 clang REQUIRED)
find_program(CMAKE_CXX_COMPILER NAMES clang++-14 clang++ REQUIRED)
