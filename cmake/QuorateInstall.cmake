# What a prefix holds beside the binaries and plugins, which their own folders install. Nothing in it names the
# prefix: `cmake --install build/release --prefix DIR`, and DIR may be moved afterwards. The components `node`
# (the server and its plugins) and `sdk` are all that the author of a plugin needs.
install(FILES ${PROJECT_SOURCE_DIR}/plugins.toml DESTINATION etc/quorate COMPONENT node)
install(FILES ${PROJECT_SOURCE_DIR}/packaging/quorate.service ${PROJECT_SOURCE_DIR}/packaging/quorate-backup.service
  DESTINATION lib/systemd/system)
install(FILES ${PROJECT_SOURCE_DIR}/packaging/helm/prometheus-alerts.yml
  ${PROJECT_SOURCE_DIR}/packaging/grafana-dashboard.json DESTINATION share/quorate/monitoring)
install(DIRECTORY ${PROJECT_SOURCE_DIR}/packaging/helm DESTINATION share/quorate)
# The collection's files, where Ansible finds them beside a playbook that is named by its path.
set(collection_folders playbooks plugins/modules plugins/action plugins/module_utils)
set(installed_folders . library action_plugins module_utils)
foreach(from to IN ZIP_LISTS collection_folders installed_folders)
  install(DIRECTORY ${PROJECT_SOURCE_DIR}/packaging/ansible/${from}/ DESTINATION share/quorate/ansible/${to}
    COMPONENT playbooks PATTERN __pycache__ EXCLUDE)
endforeach()
# The documents lie to each other as in the tree: their links lead on, to the plugins' options among others.
foreach(document README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md LICENSE NOTICE Procfile plugins.toml)
  install(FILES ${PROJECT_SOURCE_DIR}/${document} DESTINATION share/doc/quorate)
endforeach()
install(DIRECTORY ${PROJECT_SOURCE_DIR}/docs DESTINATION share/doc/quorate COMPONENT sdk)
foreach(folder plugins libs/x509 packaging scripts/soak.d)
  get_filename_component(parent share/doc/quorate/${folder} DIRECTORY)
  install(DIRECTORY ${PROJECT_SOURCE_DIR}/${folder} DESTINATION ${parent} FILES_MATCHING PATTERN README.md)
endforeach()
# Their imports resolve with `protoc -I PREFIX/share/doc`.
install(DIRECTORY ${PROJECT_SOURCE_DIR}/client/proto DESTINATION share/doc/quorate/client)
# The SDK, for plugins that are built outside this tree.
install(DIRECTORY ${PROJECT_SOURCE_DIR}/core/include/quorate/plugin DESTINATION include/quorate COMPONENT sdk
  FILES_MATCHING PATTERN "*.h")
install(FILES ${PROJECT_SOURCE_DIR}/cmake/quorate_plugin.map DESTINATION share/quorate COMPONENT sdk)
include(CMakePackageConfigHelpers)
set(sdk_folder ${CMAKE_INSTALL_LIBDIR}/cmake/QuorateSDK)
file(RELATIVE_PATH sdk_to_prefix /prefix/${sdk_folder} /prefix)
configure_file(${PROJECT_SOURCE_DIR}/cmake/QuorateSDKConfig.cmake.in sdk/QuorateSDKConfig.cmake @ONLY)
write_basic_package_version_file(sdk/QuorateSDKConfigVersion.cmake COMPATIBILITY AnyNewerVersion)
install(FILES ${PROJECT_BINARY_DIR}/sdk/QuorateSDKConfig.cmake ${PROJECT_BINARY_DIR}/sdk/QuorateSDKConfigVersion.cmake
  ${PROJECT_SOURCE_DIR}/cmake/QuoratePlugin.cmake ${PROJECT_SOURCE_DIR}/cmake/quorate_plugin.map
  DESTINATION ${sdk_folder} COMPONENT sdk)
