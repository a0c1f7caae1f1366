#include "tools/ctl/console/server.h"

#include <microhttpd.h>
#include <netinet/in.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <poll.h>

#include <cstring>
#include <thread>

#include "console/embed/files.h"
#include "tools/common/lazy_library.h"

namespace quorate::ctl::console {
namespace {

namespace page = quorate::console;

constexpr size_t kMaxBodyBytes = 64u << 20;
constexpr unsigned kMaxConnections = 128, kIdleSeconds = 120;
constexpr char kPlainText[] = "text/plain; charset=utf-8", kJson[] = "application/json";

std::string make_secret() {
  uint64_t words[2];
  if (RAND_bytes(reinterpret_cast<unsigned char*>(words), sizeof words) != 1)
    throw Failure(kError, "cannot get random bytes for the secret");
  return hex(words[0], 16) + hex(words[1], 16);
}

// Any port, because an SSH tunnel may have another one.
bool is_loopback(std::string_view host) {
  const std::string_view name = host.substr(0, host.rfind(':'));
  return name == "127.0.0.1" || name == "localhost" || name == "[::1]";
}

// The body of a response that lasts until the watch ends or the browser leaves.
class WatchBody {
 public:
  WatchBody(JsonWatch watch, int socket)
      : watch_(std::move(watch)), canceller_([this, socket](const std::stop_token& stop) {
          // The connection's own thread waits for the cluster, so it would not notice a closed socket.
          pollfd closed{socket, POLLRDHUP, 0};
          while (!stop.stop_requested() && poll(&closed, 1, 100) <= 0) continue;
          watch_.cancel();
        }) {}

  static ssize_t read(void* self, uint64_t, char* buffer, size_t size) {
    auto& body = *static_cast<WatchBody*>(self);
    if (body.sent_ == body.line_.size()) {
      body.line_ = body.watch_.next_line();
      body.sent_ = 0;
    }
    if (body.line_.empty()) return MHD_CONTENT_READER_END_OF_STREAM;
    const size_t copied = body.line_.copy(buffer, size, body.sent_);
    body.sent_ += copied;
    return static_cast<ssize_t>(copied);
  }
  static void destroy(void* self) { delete static_cast<WatchBody*>(self); }

 private:
  JsonWatch watch_;
  std::string line_;
  size_t sent_ = 0;
  std::jthread canceller_;
};

}  // namespace

// One request. libmicrohttpd calls on_request() for its head, for each part of its body, and at its end.
class Exchange {
 public:
  static MHD_Result on_request(void* server, MHD_Connection* connection, const char* path, const char* method,
                               const char*, const char* data, size_t* size, void** state) {
    auto* exchange = static_cast<Exchange*>(*state);
    if (exchange == nullptr) {
      *state = exchange = new Exchange(*static_cast<const Server*>(server), connection);
      const char* refusal = exchange->refusal(path);
      return refusal == nullptr ? MHD_YES : exchange->send({403, kPlainText, refusal});
    }
    if (*size == 0) return exchange->respond(method, path + exchange->server_.root_.size());
    if (*size > kMaxBodyBytes - exchange->body_.size()) return MHD_NO;
    exchange->body_.append(data, std::exchange(*size, 0));
    return MHD_YES;
  }
  static void on_end(void*, MHD_Connection*, void** state, MHD_RequestTerminationCode) {
    delete static_cast<Exchange*>(std::exchange(*state, nullptr));
  }

 private:
  Exchange(const Server& server, MHD_Connection* connection) : server_(server), connection_(connection) {}

  std::string header(const char* name) const {
    const char* value = QUORATE_MHD(lookup_connection_value)(connection_, MHD_HEADER_KIND, name);
    return value != nullptr ? value : "";
  }

  // Null if the request is admitted.
  const char* refusal(std::string_view path) const {
    const std::string host = header("Host"), origin = header("Origin");
    if (!is_loopback(host)) return "the Host header must be 127.0.0.1 or localhost\n";
    if (!origin.empty() && origin != "http://" + host) return "the request comes from another origin\n";
    const std::string& root = server_.root_;
    if (path.size() < root.size() || CRYPTO_memcmp(path.data(), root.data(), root.size()) != 0)
      return "the URL lacks the secret; open the one that `quoratectl console` printed\n";
    return nullptr;
  }

  MHD_Result respond(std::string_view method, std::string_view path) {
    if (path.starts_with(page::kPath)) return send(page::respond(method, path, server_.user_));
    if (method != "POST" || !path.starts_with("/v3/")) return send({404, kPlainText, "404 page not found\n"});
    if (path != "/v3/watch") {
      JsonResponse response = server_.api_.call(path, body_, server_.stop_.get_token());
      return send({response.status, kJson, std::move(response.body)});
    }
    const int socket =
        QUORATE_MHD(get_connection_info)(connection_, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    auto* body = new WatchBody(server_.api_.watch(body_, server_.stop_.get_token()), socket);
    MHD_Response* response = QUORATE_MHD(create_response_from_callback)(
        MHD_SIZE_UNKNOWN, 64u << 10, WatchBody::read, body, WatchBody::destroy);
    // Otherwise nginx holds back the events until its buffer is full.
    if (response != nullptr) QUORATE_MHD(add_response_header)(response, "x-accel-buffering", "no");
    return queue(200, kJson, response);
  }

  MHD_Result send(page::Response response) {
    return queue(response.status, response.content_type,
                 QUORATE_MHD(create_response_from_buffer)(response.body.size(), response.body.data(),
                                                          MHD_RESPMEM_MUST_COPY));
  }

  MHD_Result queue(unsigned status, const char* content_type, MHD_Response* response) {
    if (response == nullptr) return MHD_NO;
    QUORATE_MHD(add_response_header)(response, "content-type", content_type);
    for (const page::Header& field : page::kHeaders)
      QUORATE_MHD(add_response_header)(response, field.name, field.value);
    const MHD_Result result = QUORATE_MHD(queue_response)(connection_, status, response);
    QUORATE_MHD(destroy_response)(response);
    return result;
  }

  const Server& server_;
  MHD_Connection* const connection_;
  std::string body_;
};

Server::Server(const Context& context, uint16_t port, std::string user)
    : api_(context), user_(std::move(user)), root_("/" + make_secret()) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  constexpr unsigned kFlags = MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION | MHD_USE_ITC;
  daemon_ = QUORATE_MHD(start_daemon)(kFlags, port, nullptr, nullptr, Exchange::on_request, this,  //
                                      MHD_OPTION_SOCK_ADDR, &address,                              //
                                      MHD_OPTION_CONNECTION_LIMIT, kMaxConnections,                //
                                      MHD_OPTION_CONNECTION_TIMEOUT, kIdleSeconds,                 //
                                      MHD_OPTION_NOTIFY_COMPLETED, Exchange::on_end, nullptr, MHD_OPTION_END);
  if (daemon_ == nullptr)
    throw Failure(kError, "cannot listen at port " + std::to_string(port) + " of 127.0.0.1: " +
                              strerror(errno) + "; choose another --port, or leave it out");
}

Server::~Server() {
  stop_.request_stop();
  QUORATE_MHD(stop_daemon)(daemon_);
}

std::string Server::url() const {
  const uint16_t port = QUORATE_MHD(get_daemon_info)(daemon_, MHD_DAEMON_INFO_BIND_PORT)->port;
  return join({"http://127.0.0.1:", std::to_string(port), root_, std::string(page::kPath)}, "");
}

}  // namespace quorate::ctl::console
