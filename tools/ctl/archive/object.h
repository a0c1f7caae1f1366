// The container of a continuous backup's objects: a header and a body, compressed, authenticated, and
// encrypted if there is a key. docs/formats.md has the bytes.
#pragma once

#include <string>
#include <vector>

#include "backup/change_stream.h"
#include "tools/ctl/archive/store.h"
#include "tools/ctl/commands.h"

namespace quorate::ctl::archive {

// An object is missing, damaged or foreign, unlike a store that does not respond.
struct BadObject : Failure {
  explicit BadObject(const std::string& message) : Failure(kError, message) {}
};
struct WrongKey : BadObject {
  using BadObject::BadObject;
};

// The deletes of about one second.
struct Burst {
  int64_t revision = 0, time_ns = 0;  // of the first
  int64_t deletes = 0;
  std::string prefix{};  // of most of their keys, shortened
};

// A snapshot's has only the fields up to `recorded_ns`.
struct Header {
  std::string name{};
  std::string previous{};  // the id of the change file before it; empty at the start of a timeline
  int64_t time_ns = 0;     // it holds no later change
  backup::Position end{};
  int64_t size = 0;  // of a snapshot; of a change file: of all changes since the last snapshot
  uint64_t cluster_id = 0;
  int64_t current_ns = 0;  // with it, the backup holds all that the source had at this time
  // For how long the timeline has been kept restorable and current, on the steady clock. Expiry goes by this.
  int64_t recorded_ns = 0;

  // The agent's. 0: written by release 0.3.0, which has none of the two fields above and the two below.
  int64_t interval_ns = 0;
  backup::AuthVersion source_auth{};  // as last polled
  bool clock_stepped = false;         // the timeline ends for that reason

  // What an agent needs to continue after it.
  std::string digests{};  // ChangeAssembler::digests()
  int64_t compacted = 0;
  backup::AuthVersion auth{};  // as last stored
  std::string snapshot{};      // the name of the timeline's latest, if one was stored

  std::vector<Burst> bursts{};
  std::string id{};  // random; not one of the encoded fields

  // An agent writes a change file after so many intervals, even without changes.
  static constexpr int64_t kHeartbeatIntervals = 5;
  // If no change file follows this one for so long, its agent has stopped.
  int64_t max_silence_ns() const { return (kHeartbeatIntervals + 1) * interval_ns + 1'000'000'000; }
};

std::string encode(const Header& header);
// Throws BadObject.
Header decode_header(std::string_view bytes);

// Reading so many bytes of an object yields its header.
inline constexpr uint64_t kMaxHeaderBytes = 8192;
inline constexpr size_t kMaxBursts = 32, kMaxBurstPrefix = 96;

// Empty: no encryption. Otherwise 32 bytes.
using Key = std::string;
// Any secret text of at least 32 bytes gives a key. Throws Failure.
Key key_from_secret(std::string_view secret);

// HMAC-SHA256. Throws Failure.
std::string hmac(const Key& key, std::string_view text);

// Writes an object to a sink. [serial]
class ObjectWriter {
 public:
  ObjectWriter(const Key& key, const Header& header, Sink sink);
  const std::string& id() const { return id_; }
  void append(std::string_view bytes);
  void finish();

 private:
  void write_frame(std::string_view bytes);

  const Sink sink_;
  std::string preamble_, id_, object_key_, buffer_;
  uint64_t frames_ = 0;
};

// Reads untrusted bytes, in pieces of any size. The sink gets only authenticated parts of the body. Throws
// BadObject, whose text does not name the object. [serial]
class ObjectReader {
 public:
  // Without a sink, what follows the header is ignored.
  ObjectReader(Key key, Sink sink) : key_(std::move(key)), sink_(std::move(sink)) {}
  void add(std::string_view bytes);
  // After the last bytes.
  Header finish() const;

 private:
  void read_preamble();
  void read_frame(std::string_view frame);

  const Key key_;
  const Sink sink_;
  std::string buffer_, preamble_, object_key_;
  uint64_t frames_ = 0;
  bool has_ended_ = false;
  Header header_;
};

}  // namespace quorate::ctl::archive
