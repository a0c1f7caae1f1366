// Reads the source's users and roles from a snapshot, because no other call returns the password hashes. The
// snapshot goes into an unlinked file in the member's directory, on a worker thread.
//
// [loop] Destroying it cancels it.
#pragma once

#include "server/standby/session.h"

namespace quorate::server::standby {

class AuthCopy {
 public:
  // Starts at once. The session outlives it. `done` runs once, and may destroy this object.
  AuthCopy(Session& session, SourceClient::Done<backup::StateRecords> done);
  ~AuthCopy();

 private:
  struct Download;
  void on_message(const plugin::Buffer& message);
  void write(bool is_last);
  void finish(const api::RpcError& error);

  Session& session_;
  SourceClient::Done<backup::StateRecords> done_;
  Scope scope_;
  const std::shared_ptr<Download> download_;  // used on the worker thread
  std::string buffer_;
  plugin::Ref<SourceCall> stream_;
};

}  // namespace quorate::server::standby
