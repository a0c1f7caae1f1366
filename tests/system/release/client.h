// Calls to a member, with or without authentication. A call that must succeed and fails, fails the test.
#pragma once

#include <gtest/gtest.h>

#include "support/process_server/api_client.h"

namespace quorate::test {

// [thread-safe] Every gRPC call of this process that has no token of its own carries this one, so that
// Cluster, Load and WatchStream work while authentication is enabled. Empty: none.
void set_default_token(std::string token);

template <class Response = etcdserverpb::PutResponse>
Response call(const Server& server, const std::string& method, const google::protobuf::Message& request) {
  const auto result = UnaryCaller(server.connect()).call(method, request);
  EXPECT_TRUE(result.status.ok()) << method << ": " << result.status.error_message();
  const auto* response = dynamic_cast<const Response*>(result.message.get());
  return response != nullptr ? *response : Response();
}

// The next two take the request in protobuf's text format. This one returns the response without its header.
std::string call_text(const Server& server, const std::string& method, const std::string& request);
// Returns "ok" or the error. An empty token makes an anonymous call.
std::string try_as(const std::string& token, UnaryCaller& caller, const std::string& method,
                   const std::string& request);
std::string try_as(const std::string& token, const Server& server, const std::string& method,
                   const std::string& request);

std::string password_of(const std::string& user);
// Adds the user with password_of(user), and grants the role.
void add_user(const Server& server, const std::string& user, const std::string& role);
// Adds root, enables authentication and calls log_in_as_root().
void enable_auth(const Server& server);
// Returns the token. Empty: the login was refused.
std::string log_in(const Server& server, const std::string& user, const std::string& password);
// Sets the default token. A member may forget a token when it restarts.
void log_in_as_root(const Server& server);

// Calls /v2/keys`path` with curl, as `user` unless that is empty. Returns the body, then a line with the
// status and X-Etcd-Index: "200 7". Curl expands a range such as [1-5] in the path to several requests.
std::string call_v2(const Server& server, const std::string& user, const std::string& method,
                    const std::string& path, const std::string& form = "");

}  // namespace quorate::test
