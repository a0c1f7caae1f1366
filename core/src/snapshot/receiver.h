// A snapshot on its way into a fresh engine directory, and how the store is opened from there.
//
// An engine that keeps files is filled as the chunks come. One that keeps none (kCapVolatile) gets its
// contents at each start from a file of core's own, `snapshot` in the directory that the log's Base names:
// the chunks as they came, each with its length before it. docs/formats.md.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/runtime.h"
#include "snapshot/loader.h"

namespace quorate::snapshot {

struct Target {
  FileSystem* files = nullptr;
  plugin::Engine* engine = nullptr;
  std::vector<std::pair<std::string, std::string>> engine_options;
  bool is_volatile = false;
  std::string directory;       // fresh, and made durable by the caller
  bool index_records = false;  // ignored for a volatile engine
};

// [serial], any thread; blocks. All of Target's parts are borrowed. A directory whose receiver was not closed
// with success is rubbish: it must never be named by a Base.
class Receiver {
 public:
  static plugin::Status open(const Target& target, std::unique_ptr<Receiver>* out);
  ~Receiver();

  plugin::Status add(plugin::ByteView chunk);  // as Loader::add
  const Loader& loader() const { return *loader_; }
  // REQUIRES: loader().complete(). Everything is durable when this answers ok.
  plugin::Status close();

 private:
  class NoEvents;
  Receiver() = default;
  plugin::Status open_engine(const Target& target);
  plugin::Status open_file(const Target& target);

  FileSystem* files_ = nullptr;
  std::string directory_;
  std::unique_ptr<NoEvents> events_;
  plugin::Ref<plugin::Store> store_;
  plugin::Ref<File> file_;
  std::unique_ptr<Loader> loader_;
};

// What StoreOptions::load does for a volatile engine: fills it from the directory's file. No file: nothing to
// do, unless it is `required`, because the log begins behind a snapshot; then it is corruption.
std::function<plugin::Status(plugin::Store*)> load_kept(FileSystem* files, const std::string& directory,
                                                        bool required);

}  // namespace quorate::snapshot
