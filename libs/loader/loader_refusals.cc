#include "libs/loader/loader_refusals.h"

#include <cstring>

#include "base/assert.h"

namespace quorate::host {

using plugin::Code;

namespace {
constexpr char kReinstall[] = "install the plugin again";
constexpr char kRebuild[] = "build the plugin with this version's SDK";
constexpr char kCheckEntry[] = "check `plugin` and `path` in plugins.toml";
constexpr char kReport[] = "report this to the plugin's author";
}  // namespace

const RefusalRow kRefusals[] = {
    {Refusal::kCannotOpen, Code::kNotFound, "cannot be opened: {}"},
    {Refusal::kNotRegular, Code::kInvalid, "is not a regular file"},
    {Refusal::kForeignOwner, Code::kInvalid,
     "is not safe: {} belongs to user {}, not to root or to this process's user {}",
     "change its owner with chown, or run as that user"},
    {Refusal::kWritable, Code::kInvalid, "is not safe: {} may be written by {}",
     "remove that permission (chmod go-w), or move the file to a directory that only its owner can write"},
    {Refusal::kBadPin, Code::kInvalid, "the pinned sha256 is not 64 hexadecimal digits",
     "`quorate plugin inspect FILE` prints it"},
    {Refusal::kTooLarge, Code::kInvalid, "has {} bytes; a pinned plugin may have {}",
     "strip it, or remove sha256 from plugins.toml"},
    {Refusal::kWrongSha256, Code::kInvalid, "its SHA-256 is {}, and {} is pinned",
     "install the pinned file, or update sha256 in plugins.toml"},
    {Refusal::kNotElf, Code::kInvalid, "is not an ELF library for a 64-bit little-endian machine",
     kCheckEntry},
    {Refusal::kTruncated, Code::kCorruption, "is truncated or damaged: {}", kReinstall},
    {Refusal::kNoDescriptor, Code::kInvalid,
     "is a library, but not a plugin of Quorate: it has no section .quorate.plugin", kCheckEntry},
    {Refusal::kBadMagic, Code::kInvalid,
     "its descriptor does not begin with the magic of a plugin of Quorate", kRebuild},
    {Refusal::kOtherAbiMajor, Code::kIncompatible,
     "was built for version {} of the plugin ABI; this host has {}", kRebuild},
    {Refusal::kBadDescriptor, Code::kInvalid, "its descriptor is malformed: {}", kRebuild},
    {Refusal::kWrongKind, Code::kInvalid, "is of kind {}, but {} is expected", kCheckEntry},
    {Refusal::kWrongName, Code::kInvalid, "is named {}, but {} is expected", kCheckEntry},
    {Refusal::kDuplicate, Code::kInvalid, "{} is loaded already, from {}",
     "list it only once in plugins.toml"},
    {Refusal::kNewerAbiMinor, Code::kIncompatible,
     "needs at least version {} of the plugin ABI; this host has {}", "upgrade Quorate"},
    {Refusal::kOtherArchitecture, Code::kIncompatible, "was built for {}; this host is {}",
     "install a build for this machine"},
    {Refusal::kOtherSanitizer, Code::kIncompatible,
     "was built with {}, this host with {}: build both with one preset"},
    {Refusal::kWrongChecksum, Code::kCorruption,
     "is damaged: its contents have the checksum {}, and were built with {}", kReinstall},
    {Refusal::kCrashes, Code::kCorruption, "is damaged or broken: a trial load in a child process failed: {}",
     kReinstall},
    {Refusal::kCannotLoad, Code::kInvalid, "cannot be loaded: {}",
     "install the libraries that it needs (see ldd), or build it on this system"},
    {Refusal::kNoSymbol, Code::kInvalid, "does not export quorate_plugin_v1", kRebuild},
    {Refusal::kChanged, Code::kInvalid, "changed while it was being loaded",
     "start again when the installation is complete"},
    {Refusal::kOptions, Code::kInvalid, "refuses its options: {}"},
    {Refusal::kCreateFailed, Code::kInternal, "create() failed: {}"},
    {Refusal::kCreateThrew, Code::kInternal, "create() let an exception escape: {}", kReport},
    {Refusal::kNoObject, Code::kInternal, "create() succeeded without an object", kReport},
    {Refusal::kNoInterface, Code::kIncompatible, "its object does not offer {}", kRebuild},
};

plugin::Status refuse(Refusal refusal, std::string_view path,
                      std::initializer_list<std::string_view> values) {
  const RefusalRow& row = kRefusals[static_cast<uint32_t>(refusal) - 1];
  QUORATE_ASSERT(row.refusal == refusal, "the rows are in the order of the enum");
  std::string text = "plugin " + std::string(path) + ": ";
  const char* rest = row.text;
  for (std::string_view value : values) {
    const char* hole = std::strstr(rest, "{}");
    QUORATE_ASSERT(hole != nullptr, "more values than the text has places");
    text.append(rest, hole).append(value);
    rest = hole + 2;
  }
  QUORATE_ASSERT(std::strstr(rest, "{}") == nullptr, "fewer values than the text has places");
  text += rest;
  if (*row.cure != 0) text.append("; ").append(row.cure);
  return plugin::Status(row.code, text);
}

}  // namespace quorate::host
