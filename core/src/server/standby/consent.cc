#include "server/standby/consent.h"

#include "peer/methods.h"
#include "server/standby/source_view.h"
#include "server/standby/standby.h"
#include "wire/reader.h"

namespace quorate::server::standby {
namespace {

enum ConsentField : uint32_t { kHasClient = 1, kHasFence = 2, kFenceId = 3 };

struct Consent {
  plugin::Ref<UnaryCall> call;
  UniqueFunction<void(const std::string&)> done;
  bool heeds_fence, has_client;
  std::optional<uint64_t> fence;
  size_t missing;  // responses

  void take(const plugin::Buffer& response) {
    for (wire::FieldReader field({response.chars(), response.size()}); field.next() && field.is_varint();) {
      if (field.number() == kHasClient) has_client = true;
      if (field.number() == kHasFence) fence = 0;
      if (field.number() == kFenceId) fence = field.varint();
    }
    --missing;
    decide();
  }

  void decide() {
    if (!done || (missing != 0 && (heeds_fence || !has_client))) return;
    std::string blocker;
    if (heeds_fence && fence)
      blocker = "as last seen, " + describe_foreign_fence(*fence) +
                ". Use that primary; only if it is lost too, add --ignore-fence";
    if (!has_client || call->ended()) blocker = "the request was cancelled";
    std::exchange(done, nullptr)(blocker);
  }
};

}  // namespace

void ask_consent(ServiceContext& context, const plugin::Ref<UnaryCall>& call,
                 const api::StandbyPromoteRequest& request, UniqueFunction<void(const std::string&)> done) {
  const Membership& membership = context.membership();
  const auto consent = std::make_shared<Consent>(
      Consent{call, std::move(done), request.force && !request.ignore_fence, !call->caller().is_forwarded(),
              context.standby().foreign_fence(), membership.members().size() - 1});
  consent->decide();
  for (const auto& [id, info] : membership.members()) {
    if (id == membership.self || !consent->done) continue;
    context.admin().call_member(
        MemberId(id), peer::kConsentMethod, call->message(), 2 * kSecond,
        [consent](const api::RpcError&, const plugin::Buffer& response) { consent->take(response); });
  }
}

plugin::Buffer consent_response(ServiceContext& context, const plugin::Buffer& request) {
  bool has_client = false;
  context.calls().for_each([&](Call& call) {
    const auto* unary =
        call.method().id == api::MethodId::kStandbyPromote ? dynamic_cast<UnaryCall*>(&call) : nullptr;
    if (unary == nullptr || call.caller().is_forwarded()) return;
    has_client |= std::string_view(unary->message().chars(), unary->message().size()) ==
                  std::string_view(request.chars(), request.size());
  });
  const std::optional<uint64_t> fence = context.standby().foreign_fence();
  wire::Writer out;
  out.varint_field(kHasClient, has_client ? 1 : 0);
  out.varint_field(kHasFence, fence ? 1 : 0);
  out.varint_field(kFenceId, fence.value_or(0));
  return out.take();
}

}  // namespace quorate::server::standby
