#include "libs/settings/tracing_flags.h"

#include "libs/settings/config_urls.h"
#include "wire/primitive.h"

namespace quorate::host {
namespace {

// Returns the URL for one of gRPC's targets, or nothing.
std::string collector_url(std::string address) {
  for (const std::string_view prefix : {"dns:///", "http://"}) {
    if (address.starts_with(prefix)) address.erase(0, prefix.size());
  }
  if (address.starts_with(':')) address.insert(0, "localhost");
  Url url;
  if (!parse_url(address.starts_with("unix:/") ? address : "http://" + address, &url).ok()) return {};
  return url.is_unix() ? url.text : "http://" + url.address();
}

}  // namespace

plugin::Status read_tracing_flags(Config* config) {
  const FlagValues& values = config->values;
  if (!values.boolean("enable-distributed-tracing")) return {};
  constexpr char kRate[] = "distributed-tracing-sampling-rate", kAddress[] = "distributed-tracing-address";
  const int64_t rate = values.signed_number(kRate);
  if (rate < 0 || rate > 1'000'000)
    return {plugin::Code::kInvalid, values.where(kRate) + ": it counts per million, so give 0 to 1000000"};

  TracingOptions& tracing = config->node.tracing;
  tracing.sampling_rate = static_cast<uint32_t>(rate);
  const char* const instance =
      values.text("distributed-tracing-instance-id").empty() ? "name" : "distributed-tracing-instance-id";
  for (const auto& [flag, into] : {std::pair{instance, &tracing.instance_id},
                                   {"distributed-tracing-service-name", &tracing.service_name}}) {
    *into = values.text(flag);
    if (!wire::valid_utf8(*into))
      return {plugin::Code::kInvalid,
              values.where(flag) + ": it is a part of each trace, so it must be UTF-8"};
  }
  tracing.url = collector_url(std::string(trimmed(values.text(kAddress))));
  if (tracing.url.empty()) {
    config->notices.push_back(
        {Notice::Level::kWarn,
         "traces are not exported; give the collector's address as HOST:PORT or unix:///PATH, without TLS",
         {{"flag", kAddress}, {"value", values.text(kAddress)}}});
  }
  return {};
}

}  // namespace quorate::host
