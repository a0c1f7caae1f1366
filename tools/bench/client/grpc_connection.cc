// gRPC for a load generator: one read and one write serve many streams, and a request costs about 7 bytes of
// headers. nghttp2 decodes HPACK; its session layer would double the client's CPU time.
#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <deque>
#include <unordered_map>
#include <utility>
#include <vector>

#include "client/connection.h"
#include "client/proto.h"

namespace quorate::bench {
namespace {

// In the order of Method.
constexpr std::array<std::string_view, kMethodCount> kPaths = {
    "/etcdserverpb.KV/Range",
    "/etcdserverpb.KV/RangeStream",
    "/etcdserverpb.KV/Put",
    "/etcdserverpb.KV/Txn",
    "/etcdserverpb.KV/Compact",
    "/etcdserverpb.Watch/Watch",
    "/etcdserverpb.Lease/LeaseGrant",
    "/etcdserverpb.Lease/LeaseRevoke",
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/etcdserverpb.Maintenance/Status",
    "/etcdserverpb.Maintenance/HashKV",
    "/etcdserverpb.Maintenance/Snapshot",
    "/etcdserverpb.Maintenance/Defragment",
    "/etcdserverpb.Cluster/MemberList",
    "/etcdserverpb.Cluster/MemberAdd",
    "/etcdserverpb.Cluster/MemberPromote",
    "/etcdserverpb.Auth/Authenticate",
};

constexpr uint32_t kMaxFrameSize = 16384;      // the default, which etcd's client keeps too
constexpr uint32_t kReceiveWindow = 16 << 20;  // of each stream and of the connection

void append_big32(std::string& out, uint32_t value) {
  for (int shift = 24; shift >= 0; shift -= 8) out += static_cast<char>(value >> shift);
}

uint32_t read_big32(std::string_view in, size_t offset) {
  if (in.size() < offset + 4) throw Failure("an HTTP/2 frame is too short");
  const auto* b = reinterpret_cast<const uint8_t*>(in.data()) + offset;
  return uint32_t{b[0]} << 24 | b[1] << 16 | b[2] << 8 | b[3];
}

void append_hpack_integer(std::string& out, int prefix_bits, uint8_t pattern, size_t value) {
  const size_t limit = (1u << prefix_bits) - 1;
  out += static_cast<char>(pattern | std::min(value, limit));
  if (value >= limit) append_varint(out, value - limit);
}

class GrpcConnection final : public Connection {
 public:
  GrpcConnection(const Endpoint& endpoint, const TlsContext& tls, std::string token, uint64_t timeout_ns)
      : Connection(endpoint, tls, "h2", timeout_ns),
        authority_(endpoint.authority),
        token_(std::move(token)),
        tls_(endpoint.tls) {
    nghttp2_hd_inflater* inflater = nullptr;
    if (nghttp2_hd_inflate_new(&inflater) != 0) throw Failure("out of memory");
    inflater_.reset(inflater, nghttp2_hd_inflate_del);
    out_ = NGHTTP2_CLIENT_MAGIC;
    append_frame_header(12, NGHTTP2_SETTINGS, 0, 0);
    out_ += std::string_view("\0\2\0\0\0\0\0\4", 8);  // ENABLE_PUSH = 0, INITIAL_WINDOW_SIZE =
    append_big32(out_, kReceiveWindow);
    append_window_update(0, kReceiveWindow - 65535);
  }

  void start(Call& call, std::span<const std::string> requests) override {
    body_.clear();
    for (const std::string& request : requests) {
      body_ += '\0';  // not compressed
      append_big32(body_, request.size());
      body_ += request;
    }
    if (call.stream.id == 0) {
      if (streams_.size() >= peer_max_streams_) {
        call.stream.unsent = body_;
        return waiting_.push_back(&call);
      }
      open(call);
    }
    send_body(call, body_);
  }

 private:
  struct Headers {
    int http_status = 0, grpc_status = -1;
    std::string grpc_message;
  };

  void open(Call& call) {
    if (next_id_ > 0x7fffffff) socket_.fail("out of HTTP/2 stream ids; use more --conns");
    Call::Stream& stream = call.stream;
    stream.id = std::exchange(next_id_, next_id_ + 2);
    stream.send_window = peer_initial_window_;
    stream.unacknowledged = 0;
    stream.has_message = false;
    stream.partial.clear();
    streams_.emplace(stream.id, &call);
    append_headers(call);
  }

  void open_waiting() {
    while (!waiting_.empty() && streams_.size() < peer_max_streams_) {
      Call& call = *waiting_.front();
      waiting_.pop_front();
      open(call);
      send_body(call, std::exchange(call.stream.unsent, ""));
    }
  }

  Call* find(uint32_t id) const {
    const auto found = streams_.find(id);
    return found == streams_.end() ? nullptr : found->second;
  }

  void append_frame_header(uint32_t size, uint8_t type, uint8_t flags, uint32_t id) {
    append_big32(out_, size << 8 | type);
    out_ += static_cast<char>(flags);
    append_big32(out_, id);
  }

  void append_window_update(uint32_t id, uint32_t increment) {
    append_frame_header(4, NGHTTP2_WINDOW_UPDATE, 0, id);
    append_big32(out_, increment);
  }

  // A field enters the server's HPACK table on first use, if it fits, so nothing is ever evicted.
  void append_field(std::string& block, std::string_view name, std::string_view value) {
    const auto known = std::find(table_.rbegin(), table_.rend(), std::pair(name, value));
    if (known != table_.rend()) return append_hpack_integer(block, 7, 0x80, 62 + (known - table_.rbegin()));
    const size_t size = name.size() + value.size() + 32;
    const bool fits = table_bytes_ + size <= peer_table_size_;
    block += fits ? '\x40' : '\0';
    for (std::string_view text : {name, value}) {
      append_hpack_integer(block, 7, 0, text.size());
      block += text;
    }
    if (!fits) return;
    table_.emplace_back(name, value);
    table_bytes_ += size;
  }

  void append_headers(const Call& call) {
    const auto method = static_cast<size_t>(call.method);
    std::string block = blocks_[method];
    if (block.empty()) {
      const size_t entries = table_.size();
      const bool resized = !table_size_update_.empty();
      block = std::exchange(table_size_update_, "");
      block += tls_ ? "\x83\x87" : "\x83\x86";  // :method POST, :scheme
      append_field(block, ":path", kPaths[method]);
      append_field(block, ":authority", authority_);
      append_field(block, "content-type", "application/grpc");
      append_field(block, "te", "trailers");
      append_field(block, "user-agent", "quorate-bench");
      if (!token_.empty()) append_field(block, "token", token_);
      if (resized || table_.size() != entries)
        blocks_ = {};  // their indexes have moved
      else
        blocks_[method] = block;
    }
    append_frame_header(block.size(), NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, call.stream.id);
    out_ += block;
  }

  void send_body(Call& call, std::string_view body) {
    Call::Stream& stream = call.stream;
    const bool stays_open = call.method == Method::kWatch || call.method == Method::kLeaseKeepAlive;
    while (!body.empty()) {
      const int64_t window = std::min({send_window_, stream.send_window, peer_max_frame_});
      if (window <= 0) {
        stream.unsent = body;
        return blocked_.push_back(stream.id);
      }
      const size_t size = std::min<size_t>(body.size(), window);
      const bool last = size == body.size() && !stays_open;
      append_frame_header(size, NGHTTP2_DATA, last ? NGHTTP2_FLAG_END_STREAM : 0, stream.id);
      out_ += body.substr(0, size);
      body.remove_prefix(size);
      send_window_ -= size;
      stream.send_window -= size;
    }
  }

  void resume_blocked() {
    for (size_t left = blocked_.size(); left > 0 && send_window_ > 0; --left) {
      Call* call = find(blocked_.front());
      blocked_.pop_front();
      if (call != nullptr) send_body(*call, std::exchange(call->stream.unsent, ""));
    }
  }

  size_t consume(std::string_view bytes) override {
    std::string_view rest = bytes;
    while (rest.size() >= 9) {
      const uint32_t size = read_big32(rest, 0) >> 8;
      if (!settings_seen_ && rest[3] != NGHTTP2_SETTINGS)
        socket_.fail("not a gRPC server (does it expect TLS, or --protocol=json?)");
      if (size > kMaxFrameSize) socket_.fail("an HTTP/2 frame is too large");
      if (rest.size() - 9 < size) break;
      on_frame(rest[3], rest[4], read_big32(rest, 5) & 0x7fffffff, rest.substr(9, size));
      rest.remove_prefix(9 + size);
    }
    return bytes.size() - rest.size();
  }

  void on_frame(uint8_t type, uint8_t flags, uint32_t id, std::string_view payload) {
    if ((type == NGHTTP2_CONTINUATION) != headers_open_) socket_.fail("misplaced HTTP/2 CONTINUATION");
    switch (type) {
      case NGHTTP2_DATA:
        return on_data(flags, id, payload);
      case NGHTTP2_HEADERS:
        payload = unpadded(flags, payload);
        if (flags & NGHTTP2_FLAG_PRIORITY) payload.remove_prefix(std::min<size_t>(5, payload.size()));
        header_block_.clear();
        headers_end_stream_ = flags & NGHTTP2_FLAG_END_STREAM;
        [[fallthrough]];
      case NGHTTP2_CONTINUATION:
        header_block_ += payload;
        if (header_block_.size() > 1 << 20) socket_.fail("response headers exceed 1 MiB");
        headers_open_ = !(flags & NGHTTP2_FLAG_END_HEADERS);
        if (!headers_open_) on_headers(id);
        return;
      case NGHTTP2_RST_STREAM:
        if (Call* call = find(id))
          end(*call,
              format("stream reset by the server: %s", nghttp2_http2_strerror(read_big32(payload, 0))));
        return;
      case NGHTTP2_SETTINGS:
        if (!(flags & NGHTTP2_FLAG_ACK)) on_settings(payload);
        return;
      case NGHTTP2_PING:
        if (flags & NGHTTP2_FLAG_ACK) return;
        append_frame_header(payload.size(), NGHTTP2_PING, NGHTTP2_FLAG_ACK, 0);
        out_ += payload;
        return;
      case NGHTTP2_GOAWAY: {
        if (read_big32(payload, 4) == NGHTTP2_NO_ERROR) socket_.fail("the server shut down");
        const char* reason = nghttp2_http2_strerror(read_big32(payload, 4));
        socket_.fail(format("the server sent GOAWAY: %s %s", reason, printable(payload.substr(8)).c_str()));
      }
      case NGHTTP2_WINDOW_UPDATE: {
        const uint32_t increment = read_big32(payload, 0) & 0x7fffffff;
        if (id == 0) send_window_ += increment;
        if (Call* call = find(id)) call->stream.send_window += increment;
        return resume_blocked();
      }
      default:
        return;
    }
  }

  std::string_view unpadded(uint8_t flags, std::string_view payload) const {
    if (!(flags & NGHTTP2_FLAG_PADDED)) return payload;
    const size_t padding = payload.empty() ? 1 : static_cast<uint8_t>(payload[0]) + 1;
    if (padding > payload.size()) socket_.fail("invalid HTTP/2 padding");
    return payload.substr(1, payload.size() - padding);
  }

  void on_settings(std::string_view payload) {
    if (!std::exchange(settings_seen_, true)) peer_max_streams_ = SIZE_MAX;
    for (; payload.size() >= 6; payload.remove_prefix(6)) {
      const int64_t value = read_big32(payload, 2);
      switch (read_big32(payload, 0) >> 16) {
        case NGHTTP2_SETTINGS_HEADER_TABLE_SIZE:  // empty the table, then use at most the default size
          peer_table_size_ = std::min<int64_t>(value, 4096);
          table_.clear();
          table_bytes_ = 0;
          blocks_ = {};
          table_size_update_.assign(1, '\x20');
          append_hpack_integer(table_size_update_, 5, 0x20, peer_table_size_);
          break;
        case NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS:
          peer_max_streams_ = value;
          break;
        case NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE:
          for (const auto& entry : streams_) entry.second->stream.send_window += value - peer_initial_window_;
          peer_initial_window_ = value;
          break;
        case NGHTTP2_SETTINGS_MAX_FRAME_SIZE:
          peer_max_frame_ = std::clamp<int64_t>(value, 16384, 0xffffff);
          break;
        default:
          break;
      }
    }
    append_frame_header(0, NGHTTP2_SETTINGS, NGHTTP2_FLAG_ACK, 0);
    resume_blocked();
    open_waiting();
  }

  void on_data(uint8_t flags, uint32_t id, std::string_view payload) {
    unacknowledged_ += payload.size();
    if (unacknowledged_ > kReceiveWindow / 2) append_window_update(0, std::exchange(unacknowledged_, 0));
    Call* call = find(id);
    if (call == nullptr) return;
    Call::Stream& stream = call->stream;
    stream.unacknowledged += payload.size();
    std::string_view data = unpadded(flags, payload);
    const bool buffered = !stream.partial.empty();
    if (buffered) data = stream.partial.append(data);
    while (data.size() >= 5 && data.size() - 5 >= read_big32(data, 1)) {
      if (data[0] != 0) socket_.fail("a response is compressed although no encoding was offered");
      const size_t size = read_big32(data, 1);
      stream.has_message = true;
      call->on_message(data.substr(5, size), received_at_);
      if (call->method == Method::kLeaseKeepAlive) call->on_end("", received_at_);
      data.remove_prefix(5 + size);
    }
    if (buffered)
      stream.partial.erase(0, stream.partial.size() - data.size());
    else
      stream.partial = data;
    if (flags & NGHTTP2_FLAG_END_STREAM) return end(*call, "a response has no grpc-status");
    if (stream.unacknowledged > kReceiveWindow / 2)
      append_window_update(id, std::exchange(stream.unacknowledged, 0));
  }

  void on_headers(uint32_t id) {
    const Headers& headers = decode_headers();
    Call* call = find(id);
    if (call == nullptr) return;
    if (headers.http_status != 0 && headers.http_status != 200)
      return end(*call, format("HTTP status %d", headers.http_status));
    if (!headers_end_stream_) return;
    if (headers.grpc_status < 0) return end(*call, "a response has no grpc-status");
    if (headers.grpc_status > 0)
      return end(*call, format("%s (gRPC code %d)", headers.grpc_message.c_str(), headers.grpc_status));
    const bool complete = call->stream.has_message && call->stream.partial.empty();
    end(*call, complete ? "" : "a response has no complete message");
  }

  // A block of one-byte references depends only on the HPACK table and does not change it, so its meaning is
  // cached until another kind of block arrives.
  const Headers& decode_headers() {
    const auto is_reference = [](uint8_t c) { return c >= 0x80 && c < 0xff; };
    const bool pure = std::all_of(header_block_.begin(), header_block_.end(), is_reference);
    if (!pure || known_blocks_.size() > 8) known_blocks_.clear();
    for (const auto& [block, headers] : known_blocks_)
      if (!block.empty() && block == header_block_) return headers;
    Headers headers;
    const auto* in = reinterpret_cast<const uint8_t*>(header_block_.data());
    size_t left = header_block_.size();
    for (int flags = 0; !(flags & NGHTTP2_HD_INFLATE_FINAL);) {
      nghttp2_nv field;
      flags = 0;
      const ssize_t used = nghttp2_hd_inflate_hd2(inflater_.get(), &field, &flags, in, left, 1);
      if (used < 0) socket_.fail("malformed HTTP/2 headers");
      in += used;
      left -= used;
      if (!(flags & NGHTTP2_HD_INFLATE_EMIT)) continue;
      const std::string_view name(reinterpret_cast<char*>(field.name), field.namelen);
      const std::string_view value(reinterpret_cast<char*>(field.value), field.valuelen);
      if (name == ":status") std::from_chars(value.begin(), value.end(), headers.http_status);
      if (name == "grpc-status") std::from_chars(value.begin(), value.end(), headers.grpc_status);
      if (name == "grpc-message") headers.grpc_message = printable(value);
    }
    nghttp2_hd_inflate_end_headers(inflater_.get());
    return known_blocks_.emplace_back(pure ? header_block_ : "", std::move(headers)).second;
  }

  void end(Call& call, const std::string& error) {
    streams_.erase(std::exchange(call.stream.id, 0));
    open_waiting();
    call.on_end(error, received_at_);
  }

  const std::string authority_, token_;
  const bool tls_;
  std::unordered_map<uint32_t, Call*> streams_;
  std::deque<Call*> waiting_;     // for the server's limit on streams
  std::deque<uint32_t> blocked_;  // streams with unsent bytes
  std::string body_;
  uint32_t next_id_ = 1;
  uint32_t unacknowledged_ = 0;

  bool settings_seen_ = false;
  size_t peer_max_streams_ = 0;  // until its SETTINGS arrive
  size_t peer_table_size_ = 4096;
  int64_t peer_initial_window_ = 65535, peer_max_frame_ = 16384, send_window_ = 65535;

  std::vector<std::pair<std::string_view, std::string_view>> table_;  // the server's HPACK table
  size_t table_bytes_ = 0;
  std::array<std::string, kMethodCount> blocks_;  // request headers that leave the table unchanged
  std::string table_size_update_;

  std::shared_ptr<nghttp2_hd_inflater> inflater_;
  std::string header_block_;
  bool headers_open_ = false, headers_end_stream_ = false;
  std::vector<std::pair<std::string, Headers>> known_blocks_;
};

}  // namespace

std::unique_ptr<Connection> connect_grpc(const Endpoint& endpoint, const TlsContext& tls,
                                         const std::string& token, uint64_t timeout_ns) {
  return std::make_unique<GrpcConnection>(endpoint, tls, token, timeout_ns);
}

}  // namespace quorate::bench
