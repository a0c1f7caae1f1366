# Reads flags, variables and the configuration files.
target_link_libraries(quorate_host_config PUBLIC quorate_host_address quorate_host_command_line quorate_host_loader
  PRIVATE Boost::program_options ${QUORATE_YAML_CPP} resolv)
quorate_optimise_less(quorate_host_config)
