# The parts of the build, each with an option QUORATE_WITH_<PART> (docs/start/install.md):
#   ON    it is built, and a missing library is an error
#   AUTO  it is built if its libraries are found
#   OFF   it is left out
#
# A part's CMakeLists.txt begins with quorate_part() and its quorate_need*() lines. These are macros, and each ends
# that file if the part is left out.
option(QUORATE_WITH_ALL "Treat every AUTO part as ON" OFF)

# quorate_part(<name> [DEFAULT | LIBRARY] [OPTION <variable>])
#   DEFAULT  of the default profile: ON unless it is switched off
#   LIBRARY  also AUTO in a project that fetches this one, where all other parts are OFF
macro(quorate_part name)
  cmake_parse_arguments(part "DEFAULT;LIBRARY" "OPTION" "" ${ARGN})
  set(part_name ${name})
  if(NOT part_OPTION)
    string(MAKE_C_IDENTIFIER QUORATE_WITH_${name} part_OPTION)
    string(TOUPPER ${part_OPTION} part_OPTION)
  endif()
  if(NOT quorate_IS_TOP_LEVEL AND NOT part_LIBRARY)
    set(part_choice OFF)
  elseif(part_DEFAULT)
    set(part_choice ON)
  else()
    set(part_choice AUTO)
  endif()
  if(NOT DEFINED ${part_OPTION} OR DEFINED CACHE{${part_OPTION}})
    set(${part_OPTION} ${part_choice} CACHE STRING "Build ${name}: ON, AUTO or OFF")
  endif()
  string(TOUPPER "${${part_OPTION}}" part_choice)
  if(NOT part_choice MATCHES "^(AUTO|ON|OFF|TRUE|FALSE|YES|NO|1|0)$")
    message(FATAL_ERROR "${part_OPTION} is '${${part_OPTION}}'; set it to ON, AUTO or OFF")
  endif()
  if(NOT part_choice)
    set_property(GLOBAL APPEND PROPERTY QUORATE_LEFT_OUT "${name}: ${part_OPTION} is OFF")
    return()
  endif()
  set_property(GLOBAL APPEND PROPERTY QUORATE_BUILT ${name})
endmacro()

function(quorate_leave_out what)
  get_property(built GLOBAL PROPERTY QUORATE_BUILT)
  list(REMOVE_ITEM built ${part_name})
  set_property(GLOBAL PROPERTY QUORATE_BUILT ${built})
  set_property(GLOBAL APPEND PROPERTY QUORATE_LEFT_OUT "${part_name}: it needs ${what}")
  if(QUORATE_WITH_ALL OR NOT part_choice STREQUAL AUTO)
    message(SEND_ERROR "${part_name} needs ${what}, which is missing. "
      "Provide it, or leave ${part_name} out with -D ${part_OPTION}=OFF.")
  endif()
endfunction()

# quorate_need(<what> <condition of if()>...)
macro(quorate_need what)
  if(NOT (${ARGN}))
    quorate_leave_out("${what}")
    return()
  endif()
endmacro()

# quorate_need_part(<name>): one that was configured earlier.
macro(quorate_need_part name)
  get_property(part_built GLOBAL PROPERTY QUORATE_BUILT)
  quorate_need("the part ${name}" "${name}" IN_LIST part_built)
endmacro()

# quorate_need_package(<name> <arguments of find_package()>...)
macro(quorate_need_package name)
  find_package(${name} ${ARGN} QUIET)
  string(REGEX MATCH "^[0-9.]+" part_version "${ARGN}")
  string(STRIP "the package ${name} ${part_version}" part_what)
  quorate_need("${part_what}" ${name}_FOUND)
endmacro()

# quorate_need_header(<variable> <file>): the variable gets the include directory.
macro(quorate_need_header variable file)
  find_path(${variable} ${file})
  quorate_need("the header ${file}" ${variable})
endmacro()

# quorate_need_library(<variable> <name> [PREFER_STATIC])
macro(quorate_need_library variable name)
  if("${ARGN}" STREQUAL PREFER_STATIC)
    find_library(${variable} NAMES lib${name}.a ${name} NAMES_PER_DIR)
  else()
    find_library(${variable} ${name})
  endif()
  quorate_need("the library lib${name}" ${variable})
endmacro()

function(quorate_print_parts)
  get_property(built GLOBAL PROPERTY QUORATE_BUILT)
  get_property(left_out GLOBAL PROPERTY QUORATE_LEFT_OUT)
  list(PREPEND built sdk)
  list(JOIN built ", " built)
  message(STATUS "Quorate builds: ${built}")
  if(NOT quorate_IS_TOP_LEVEL)
    list(FILTER left_out EXCLUDE REGEX " is OFF$")
  endif()
  foreach(line IN LISTS left_out)
    message(STATUS "Quorate leaves out ${line}")
  endforeach()
endfunction()
