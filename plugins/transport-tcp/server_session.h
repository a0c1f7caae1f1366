// The server's side: calls in, answers out.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "quorate/plugin/transport_intake.h"
#include "session.h"

namespace quorate::tcp {

class ServerSession;

class ServerCall final : public SharedCall<plugin::ServerWriter> {
 public:
  void write(plugin::View<plugin::Buffer> message) noexcept override;
  uint64_t queued_bytes() noexcept override { return out.bytes(); }
  void request(uint64_t messages) noexcept override;
  void headers(plugin::View<plugin::Header> initial) noexcept override;
  void finish(uint32_t code, plugin::ByteView text, plugin::View<plugin::Header> trailers) noexcept override;

 private:
  friend class ServerSession;
  bool open() const { return session != nullptr && !ended && !finishing; }
  void reset();

  plugin::CallInfo info_;
  bool started_ = false;      // headers() or write() was called
  std::string finish_block_;  // FINISH's payload, until the messages are sent
};

class ServerSession final : public SessionOf<plugin::Session>, private plugin::Intake::Client {
 public:
  // `intake`: what the sessions of one transport share.
  static plugin::Status make(plugin::Connection* connection, const Options& options,
                             plugin::CallHandler* handler, std::shared_ptr<plugin::Intake> intake,
                             plugin::Session** out);
  plugin::Status data(plugin::ByteView bytes) override;
  void drain() noexcept override;

 private:
  friend class ServerCall;
  ServerSession(plugin::Connection* connection, const Options& options, plugin::CallHandler* handler,
                std::shared_ptr<plugin::Intake> intake);
  ~ServerSession() override;

  plugin::Status receive(const Frame& frame) override;
  void refuse_message(Call* call, uint32_t code, std::string_view text) override;
  bool recycle(Call* call) override;
  bool take_turn(Call* call) override;
  void end_of_output(Call* call) override;
  void drain_step() override;
  void look() override;
  void read_on() override;
  void drop_unfinished() override;
  bool is_uploading() const override { return ledger_.unasked() != 0; }

  void limit_unfinished();
  void set_in_turn(bool is_in_turn);
  plugin::Status opened(const Frame& frame);
  void refuse(uint32_t id, uint32_t code, std::string_view why);
  ServerCall* fresh_call();
  void hand_over(ServerCall* call, uint64_t remaining_ns);

  plugin::CallHandler* handler_;
  std::vector<ServerCall*> spare_;
  const std::shared_ptr<plugin::Intake> intake_;
  const bool is_limited_;   // other members may send what they like
  bool is_in_turn_ = true;  // to be read, as the intake says
  bool is_proven_ = false;  // has finished a call
};

}  // namespace quorate::tcp
