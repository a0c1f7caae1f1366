// Errors of the client library. They are returned as values; the library throws only std::bad_alloc and
// std::system_error (no thread could be started).
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace quorate::client {

// gRPC's status codes, with gRPC's numbers.
enum class Code {
  kOk = 0,
  kCanceled = 1,
  kUnknown = 2,
  kInvalidArgument = 3,
  kDeadlineExceeded = 4,
  kNotFound = 5,
  kAlreadyExists = 6,
  kPermissionDenied = 7,
  kResourceExhausted = 8,
  kFailedPrecondition = 9,
  kAborted = 10,
  kOutOfRange = 11,
  kUnimplemented = 12,
  kInternal = 13,
  kUnavailable = 14,
  kDataLoss = 15,
  kUnauthenticated = 16,
};

// The name that etcd's tools print, such as "DeadlineExceeded".
std::string_view code_name(Code code);

struct [[nodiscard]] Status {
  Code code = Code::kOk;
  // The server's text unchanged ("etcdserver: permission denied"), or the library's.
  std::string message{};
  // The endpoint that the request was sent to, as written in the options. Empty if it was never sent.
  std::string endpoint{};
  // A write was sent and may have been applied, or may still be. A write that fails without this flag was
  // not applied.
  bool outcome_unknown = false;

  bool ok() const { return code == Code::kOk; }
  // All of the above in one line.
  std::string to_string() const;
};

// A value, or the error that prevented it. Access to a missing value throws std::bad_optional_access.
template <class T>
class [[nodiscard]] Result {
 public:
  Result(T value) : value_(std::move(value)) {}
  Result(Status error) : status_(std::move(error)) {}

  bool ok() const { return value_.has_value(); }
  const Status& status() const { return status_; }
  T& operator*() { return value_.value(); }
  const T& operator*() const { return value_.value(); }
  T* operator->() { return &value_.value(); }
  const T* operator->() const { return &value_.value(); }

 private:
  Status status_;
  std::optional<T> value_;
};

}  // namespace quorate::client
