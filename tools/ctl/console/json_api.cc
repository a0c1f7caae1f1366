#include "tools/ctl/console/json_api.h"

#include <google/protobuf/util/json_util.h>

#include "api/errors.h"
#include "api/method.h"
#include "client/internal/reason.h"

namespace quorate::ctl::console {
namespace {

namespace protobuf = google::protobuf;
using client::Code;

client::Status from_json(const std::string& json, Message* message) {
  protobuf::util::JsonParseOptions options;
  options.ignore_unknown_fields = true;
  const auto status = protobuf::util::JsonStringToMessage(json.empty() ? "{}" : json, message, options);
  return status.ok() ? client::Status()
                     : client::Status{Code::kInvalidArgument, std::string(status.message())};
}

std::string to_json(const Message& message) {
  protobuf::util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  std::string json;
  return protobuf::util::MessageToJsonString(message, &json, options).ok() ? json : "{}";
}

// The page tries again after kUnavailable. gRPC has other codes too for a member that has failed.
Code code_of(const client::Status& status) {
  return client::is_member_failure(status) ? Code::kUnavailable : status.code;
}

std::string to_json(const client::Status& status) {
  return join({"{\"code\":", std::to_string(static_cast<int>(code_of(status))),
               ",\"message\":", json_quote(describe(status)), "}"},
              "");
}

JsonResponse failure(const client::Status& status) {
  return {static_cast<unsigned>(api::http_status(static_cast<api::GrpcCode>(code_of(status)))),
          to_json(status)};
}

// Null if this program lacks the method's messages.
const protobuf::MethodDescriptor* describe_method(const api::Method& method) {
  return protobuf::DescriptorPool::generated_pool()->FindMethodByName(
      std::string(method.service()).append(".").append(method.name()));
}

std::unique_ptr<Message> new_message(const protobuf::Descriptor* type) {
  return std::unique_ptr<Message>(protobuf::MessageFactory::generated_factory()->GetPrototype(type)->New());
}

}  // namespace

JsonResponse JsonApi::call(std::string_view path, const std::string& body,
                           const std::stop_token& stop) const {
  const api::Method* method = api::find_gateway(path);
  const protobuf::MethodDescriptor* types =
      method != nullptr && method->kind == api::MethodKind::kUnary ? describe_method(*method) : nullptr;
  if (types == nullptr) return failure({Code::kNotFound, "Not Found"});
  if (method->id == api::MethodId::kAuthenticate)
    return failure({Code::kFailedPrecondition, "start `quoratectl console` again, with --user"});
  const std::unique_ptr<Message> request = new_message(types->input_type());
  const std::unique_ptr<Message> response = new_message(types->output_type());
  if (const client::Status parsed = from_json(body, request.get()); !parsed.ok()) return failure(parsed);

  client::CallOptions options{.stop = stop};
  if (method->work == api::Work::kLocal) options.require_leader = false;
  if (method->id == api::MethodId::kInspectUsage) options.timeout = client::kNoTimeout;
  client::Status status = context_.connection()->call(method->path, *request, *response, options);
  if (method->id == api::MethodId::kInspectMember && status.code == Code::kUnimplemented) {
    status = members_.inspect(static_cast<const quoratepb::MemberRequest&>(*request),
                              static_cast<quoratepb::MemberResponse*>(response.get()), stop);
  }
  return status.ok() ? JsonResponse{200, to_json(*response)} : failure(status);
}

JsonWatch JsonApi::watch(const std::string& body, const std::stop_token& stop) const {
  pb::WatchRequest request;
  if (client::Status parsed = from_json(body, &request); !parsed.ok()) return JsonWatch(std::move(parsed));
  auto stream = context_.connection()->stream("/etcdserverpb.Watch/Watch", {.stop = stop});
  if (stream.ok()) (*stream)->write(request);
  return JsonWatch(std::move(stream));
}

std::string JsonWatch::next_line() {
  if (ended_) return {};
  pb::WatchResponse response;
  if (stream_.ok() && (*stream_)->read(response)) {
    // A watch reports an expired token in a response. The page's next attempt must get a new one.
    const client::Status cancelled{Code::kUnknown, response.cancel_reason()};
    if (client::reason_of(cancelled) == client::Reason::kTokenRefused) (*stream_)->discard_token();
    return "{\"result\":" + to_json(response) + "}\n";
  }
  ended_ = true;
  const client::Status status = stream_.ok() ? (*stream_)->status() : stream_.status();
  return status.ok() ? "" : "{\"error\":" + to_json(status) + "}\n";
}

void JsonWatch::cancel() {
  if (stream_.ok()) (*stream_)->cancel();
}

}  // namespace quorate::ctl::console
