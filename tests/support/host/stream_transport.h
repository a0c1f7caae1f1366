// A transport for tests that opts in to the I/O threads. A connection is one call, and each read a message.
#pragma once

#include <gtest/gtest.h>

#include <atomic>
#include <string_view>
#include <thread>
#include <vector>

#include "quorate/plugin/transport_threads.h"

namespace quorate::host::test {

struct StreamCounts {
  const std::thread::id loop = std::this_thread::get_id();
  std::atomic<uint64_t> bytes_on_loop = 0, bytes_on_threads = 0;
  std::atomic<uint64_t> charge_per_read = 0;
};

// It ignores credit, so that only the host limits what is read.
class StreamSession final : public plugin::Counted<plugin::Session>, public plugin::ServerWriter {
 public:
  StreamSession(plugin::Connection* connection, plugin::CallHandler* handler, StreamCounts* counts)
      : connection_(plugin::Ref<plugin::Connection>::share(connection)), counts_(*counts) {
    handler->on_call({.connection = connection}, this, reader_.out());
  }
  void retain() noexcept override { Counted::retain(); }
  void release() noexcept override { Counted::release(); }
  void* query(const char*) noexcept override { return nullptr; }

  plugin::Status on_data(plugin::ByteView bytes) noexcept override {
    (std::this_thread::get_id() == counts_.loop ? counts_.bytes_on_loop : counts_.bytes_on_threads) +=
        bytes.size;
    const auto charge = static_cast<int64_t>(counts_.charge_per_read);
    if (charge != 0 && !connection_->charge(charge)) return {plugin::Code::kBusy, "over budget"};
    reader_->on_message(plugin::Buffer::copy_of(bytes));
    return {};
  }
  plugin::Status on_writable() noexcept override {
    reader_->on_writable();
    return {};
  }
  plugin::Status on_eof() noexcept override {
    reader_->on_half_close();
    return {};
  }
  void on_closed(const plugin::Status& why) noexcept override {
    std::exchange(reader_, nullptr)
        ->on_end({.cause = plugin::EndCause::kConnectionLost, .text = {why.text(), why.text_size()}});
  }
  plugin::Status on_flush() noexcept override { return {}; }
  plugin::Status on_timer(uint64_t) noexcept override {
    connection_->close(plugin::CloseMode::kGraceful);
    return {};
  }
  void drain() noexcept override { connection_->arm(connection_->now_ns() + 100'000'000); }
  uint64_t open_calls() noexcept override { return 1; }

  void write(plugin::View<plugin::Buffer> message) noexcept override { connection_->send(message); }
  uint64_t queued_bytes() noexcept override { return connection_->queued_bytes(); }
  void request(uint64_t) noexcept override {}
  void headers(plugin::View<plugin::Header>) noexcept override {}
  void finish(uint32_t, plugin::ByteView, plugin::View<plugin::Header>) noexcept override {
    connection_->close(plugin::CloseMode::kGraceful);
  }

 private:
  const plugin::Ref<plugin::Connection> connection_;
  StreamCounts& counts_;
  plugin::Ref<plugin::StreamReader> reader_;
};

struct StreamTransport final : plugin::Counted<plugin::Transport>, plugin::ThreadedTransport {
  void* query(const char* id) noexcept override {
    return opts_in && std::string_view(id) == ThreadedTransport::kId ? static_cast<ThreadedTransport*>(this)
                                                                     : nullptr;
  }
  plugin::Status create_instance(plugin::Transport** out) noexcept override {
    if (fails) return {plugin::Code::kRetryable, "out of memory"};
    *out = plugin::Ref<StreamTransport>::share(this).detach();
    return {};
  }
  plugin::Match match(plugin::ByteView, plugin::ByteView) noexcept override { return plugin::Match::kYes; }
  plugin::ByteView alpn() noexcept override { return {}; }
  plugin::Status serve(plugin::Connection* connection, plugin::CallHandler* handler,
                       plugin::Session** out) noexcept override {
    *out = plugin::make<StreamSession>(connection, handler, &counts).detach();
    return {};
  }
  plugin::Status dial(plugin::Connection*, const plugin::DialInfo&,
                      plugin::ClientSession**) noexcept override {
    return plugin::Status(plugin::Code::kUnsupported);
  }

  StreamCounts counts;
  bool opts_in = true, fails = false;
};

// Core's part: sends each message back, and finishes after the last.
struct EchoCalls final : plugin::CallHandler {
  struct Call final : plugin::Counted<plugin::StreamReader> {
    void on_headers(plugin::View<plugin::Header>) noexcept override {}
    void on_message(plugin::Buffer message) noexcept override {
      EXPECT_EQ(std::this_thread::get_id(), loop);
      writer->write({&message, 1});
      writer->request(1);
    }
    void on_half_close() noexcept override { writer->finish(0, {}, {}); }
    void on_writable() noexcept override { ++writables; }
    void on_end(const plugin::End& end) noexcept override {
      why.assign(end.text.chars(), end.text.size);
      writer.reset();
    }

    const std::thread::id loop = std::this_thread::get_id();
    plugin::Ref<plugin::ServerWriter> writer;  // null after the end
    plugin::Ref<plugin::Connection> connection;
    int writables = 0;
    std::string why;
  };
  void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
               plugin::StreamReader** out) noexcept override {
    plugin::Ref<Call> call = calls.emplace_back(plugin::make<Call>());
    call->writer = plugin::Ref<plugin::ServerWriter>::share(writer);
    call->connection = plugin::Ref<plugin::Connection>::share(info.connection);
    *out = call.detach();
  }

  std::vector<plugin::Ref<Call>> calls;
};

}  // namespace quorate::host::test
