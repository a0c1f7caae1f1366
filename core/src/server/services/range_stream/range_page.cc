#include "server/services/range_stream/range_page.h"

#include <memory>
#include <vector>

#include "server/rpc/own_call.h"
#include "server/rpc/service_context.h"
#include "wire/reader.h"

namespace quorate::server {
namespace {

struct PageRead : std::enable_shared_from_this<PageRead> {
  Call* stream = nullptr;
  plugin::Ref<OwnCall> call;
  plugin::Buffer request, response;
  uint64_t max_bytes = 0, give_up_ns = 0;
  UniqueFunction<void(const RangePage&)> done;

  ~PageRead() {
    if (call) call->cancel();
  }

  void attempt() {
    call = OwnCall::start(stream->context(), stream->caller().internal(), api::MethodId::kKVRange, request,
                          {.message = [this](const plugin::Buffer& message) { response = message; },
                           .end = [this](const api::RpcError& error) { shared_from_this()->on_end(error); }},
                          {.most_bytes = max_bytes});
  }

  void on_end(const api::RpcError& error) {
    constexpr uint64_t kRetryNs = 50'000'000;
    if (error.ok()) return deliver();
    if (error == OwnCall::too_large()) return done({.is_too_large = true});
    ServiceContext& context = stream->context();
    if (error.grpc_code != api::GrpcCode::kUnavailable || context.now_ns() >= give_up_ns ||
        context.admin().stopping())
      return done({.error = error});
    context.runtime().executor->at(context.now_ns() + kRetryNs, [weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->attempt();
    });
  }

  // The records stay encoded, as the store would give them.
  void deliver() {
    enum Field : uint32_t { kRecords = 2, kMore = 3, kCount = 4 };
    const std::string_view bytes(response.chars(), response.size());
    RangePage page;
    page.result.current_revision = header_revision(bytes);
    std::vector<mvcc::Record> records;
    wire::FieldReader fields(bytes);
    while (fields.next()) {
      if (fields.number() == kRecords && fields.is_bytes())
        records.emplace_back(fields.bytes().data(), fields.bytes().size());
      if (fields.number() == kMore && fields.is_varint()) page.result.more = fields.varint() != 0;
      if (fields.number() == kCount && fields.is_varint())
        page.result.count = static_cast<int64_t>(fields.varint());
    }
    if (!fields.ok() || page.result.current_revision <= 0 || (page.result.more && records.empty()))
      page.error = api::untranslated("etcdserver: the leader's response to a range is malformed");
    page.result.records = records;
    done(page);
  }
};

}  // namespace

std::shared_ptr<void> read_range_page(Call& stream, const api::RangeRequest& request, uint64_t max_bytes,
                                      UniqueFunction<void(const RangePage&)> done) {
  stream.remember_remote();
  auto read = std::make_shared<PageRead>();
  read->request = wire::encode_to_buffer(request);
  read->max_bytes = max_bytes != 0 ? max_bytes : UINT64_MAX;
  read->give_up_ns = stream.context().now_ns() + stream.context().requests().timeout_ns();
  read->done = std::move(done);
  read->stream = &stream;
  read->attempt();
  return read;
}

}  // namespace quorate::server
