// Where a continuous backup keeps its objects: a directory, or a prefix in an S3 bucket.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tools/ctl/commands.h"

namespace quorate::ctl::archive {

// The store works, but refuses one object: it was moved to an archive class, or has other permissions.
struct Unreadable : Failure {
  explicit Unreadable(const std::string& message) : Failure(kError, message) {}
};

using Sink = std::function<void(std::string_view bytes)>;

// A new object. Nothing of it is visible before commit(), and destruction discards it. [serial]
class Upload {
 public:
  virtual ~Upload() = default;
  virtual void append(std::string_view bytes) = 0;
  // Durable when it returns. False if the name exists; that object is unchanged.
  virtual bool commit() = 0;
};

// Objects are immutable. Names are relative, with slashes. [thread-safe] Errors are thrown as Failure.
class Store {
 public:
  virtual ~Store() = default;
  // For messages.
  virtual std::string location() const = 0;
  // The names that begin with "timeline-" and sort after `after`, in any order.
  virtual std::vector<std::string> list(const std::string& after = {}) = 0;
  // Passes the object, or with a `limit` only its first bytes, to `sink`, which may throw. False: no such
  // object.
  virtual bool read(const std::string& name, const Sink& sink, uint64_t limit = 0) = 0;
  // The store must outlive the result. An object of many gigabytes needs `expected_bytes`, which it may
  // exceed by 1%.
  virtual std::unique_ptr<Upload> create(const std::string& name, uint64_t expected_bytes = 0) = 0;
  // A missing object is no error.
  virtual void remove(const std::string& name) = 0;
  // For a process that is stopping: from now on, a failed request is not repeated.
  virtual void stop_retrying() {}
};

// `create`: make the directory if it is missing, and delete what killed writers have left in it.
std::unique_ptr<Store> open_directory(const std::string& path, bool create);

struct S3Options {
  std::string bucket, prefix;
  std::string endpoint;  // empty: Amazon's
  std::string region;
  std::string ca_file;
  std::string credentials_file;     // in the AWS CLI's format, read for each request; empty: as the AWS CLI
  std::string addressing = "auto";  // where the bucket's name goes: "path", or "virtual" for the host name
  // For how long a request may be silent, and for how long one that fails is repeated.
  std::chrono::milliseconds timeout{30'000};
};
// Does not use the network.
std::unique_ptr<Store> open_s3(S3Options options);

}  // namespace quorate::ctl::archive
