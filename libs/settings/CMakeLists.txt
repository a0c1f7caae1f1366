# Reads flags, variables and the configuration files.
target_link_libraries(quorate_settings PUBLIC quorate_io_address quorate_command_line quorate_loader
  PRIVATE Boost::program_options ${QUORATE_YAML_CPP} resolv)
quorate_optimise_less(quorate_settings)
file(GLOB shipped RELATIVE ${PROJECT_SOURCE_DIR}/plugins ${PROJECT_SOURCE_DIR}/plugins/*-*)
list(JOIN shipped "," shipped)
target_compile_definitions(quorate_settings PRIVATE QUORATE_SHIPPED_PLUGINS="${shipped}")
