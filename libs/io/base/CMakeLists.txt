# The machine's files, clock, descriptors and SHA-256.
target_link_libraries(quorate_io_base PUBLIC quorate_core
  PRIVATE ${QUORATE_CRYPTO} ${compressors} Threads::Threads)
