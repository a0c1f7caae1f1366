// Makes a zip archive in memory.
#pragma once

#include <string>
#include <vector>

namespace quorate::ctl::bundle {

struct File {
  std::string path, content;
};

// The files keep their order, and are unpacked with mode 600. Throws a Failure.
std::string make_zip(const std::vector<File>& files);

}  // namespace quorate::ctl::bundle
