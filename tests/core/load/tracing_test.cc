// Sampling, and the export of spans to a collector that works, is absent, hangs or restarts. The soak step
// 79-tracing has the OpenTelemetry Collector's own receiver decode them.
#include <cstring>
#include <map>
#include <set>

#include "support/auth/auth_rig.h"
#include "telemetry/metrics.h"
#include "telemetry/tracing/otlp.h"
#include "telemetry/tracing/span_exporter.h"
#include "wire/reader.h"

namespace quorate::test::tracing {
namespace {

using telemetry::SpanExporter;

constexpr char kTrace[] = "0af7651916cd43dd8448eb211c80319c";
constexpr char kSampled[] = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
constexpr char kNotSampled[] = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00";
constexpr char kCollectorUrl[] = "http://collector:4317";

TEST(Sampler, AValidParentDecidesWhateverTheRate) {
  const auto random = plugin::make<SeededRandom>(1);
  telemetry::Sampler never(0, *random), always(telemetry::Sampler::kAlways, *random);
  EXPECT_FALSE(always.sample(kNotSampled));
  const std::optional<telemetry::SpanIds> ids = never.sample(kSampled);
  ASSERT_TRUE(ids && ids->parent);
  EXPECT_EQ(telemetry::trace_id_text(ids->trace), kTrace);
  EXPECT_EQ(std::string_view(ids->parent->data(), 8), "\xb7\xad\x6b\x71\x69\x20\x33\x31");
  EXPECT_NE(ids->span, *ids->parent);
  EXPECT_TRUE(never.sample("01-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-03-later"));
}

TEST(Sampler, AMalformedParentIsIgnored) {
  const auto random = plugin::make<SeededRandom>(1);
  telemetry::Sampler always(telemetry::Sampler::kAlways, *random);
  std::vector<std::string> headers = {"ff-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
                                      "00-00000000000000000000000000000000-b7ad6b7169203331-01",
                                      "00-0af7651916cd43dd8448eb211c80319c-0000000000000000-01",
                                      std::string(kSampled) + "-more"};
  for (size_t i = 0; i < std::strlen(kSampled); ++i) {
    headers.emplace_back(kSampled, i);
    headers.emplace_back(kSampled)[i] = 'A';
  }
  for (const std::string& header : headers) {
    const std::optional<telemetry::SpanIds> ids = always.sample(header);
    EXPECT_TRUE(ids && !ids->parent) << header;
  }
}

TEST(Sampler, TheRateCountsPerMillion) {
  const auto random = plugin::make<SeededRandom>(1);
  telemetry::Sampler tenth(100'000, *random), never(0, *random);
  std::set<telemetry::TraceId> traces;
  for (int n = 0; n < 10'000; ++n) {
    if (const auto ids = tenth.sample("")) traces.insert(ids->trace);
    ASSERT_FALSE(never.sample(""));
  }
  EXPECT_NEAR(traces.size(), 1000, 100);
}

// Returns the values of a field that has bytes or messages.
std::vector<std::string_view> fields_of(std::string_view message, uint32_t number) {
  std::vector<std::string_view> found;
  for (wire::FieldReader field(message); field.next();) {
    if (field.number() == number) found.push_back(field.is_bytes() ? field.bytes() : field.raw().substr(1));
  }
  return found;
}

std::map<std::string, std::string> attributes_of(std::string_view message, uint32_t number) {
  std::map<std::string, std::string> found;
  for (const std::string_view attribute : fields_of(message, number)) {
    wire::FieldReader value(fields_of(attribute, 2).at(0));
    EXPECT_TRUE(value.next());
    found.emplace(fields_of(attribute, 1).at(0),
                  value.is_bytes() ? std::string(value.bytes()) : std::to_string(value.varint()));
  }
  return found;
}

class Collector final : public plugin::CallHandler {
 public:
  void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
               plugin::StreamReader** out) noexcept override {
    EXPECT_EQ(std::string_view(info.method.chars(), info.method.size), telemetry::kExportMethod);
    *out = new Export(this, writer);
  }

  bool responds = true;
  uint32_t code = 0;
  std::string response;
  std::vector<std::string> requests, spans;

 private:
  class Export final : public plugin::Counted<plugin::StreamReader> {
   public:
    Export(Collector* collector, plugin::ServerWriter* writer)
        : collector_(*collector), writer_(plugin::Ref<plugin::ServerWriter>::share(writer)) {}
    void on_message(plugin::Buffer message) noexcept override {
      const std::string& request = collector_.requests.emplace_back(message.chars(), message.size());
      for (const std::string_view span : fields_of(fields_of(fields_of(request, 1).at(0), 2).at(0), 2))
        collector_.spans.emplace_back(span);
      if (!collector_.responds) return;
      const auto response = plugin::Buffer::copy_of({collector_.response.data(), collector_.response.size()});
      writer_->write({&response, 1});
      writer_->finish(collector_.code, {}, {});
    }
    void on_headers(plugin::View<plugin::Header>) noexcept override {}
    void on_half_close() noexcept override {}
    void on_writable() noexcept override {}
    void on_end(const plugin::End&) noexcept override { writer_.reset(); }

   private:
    Collector& collector_;
    plugin::Ref<plugin::ServerWriter> writer_;
  };
};

class Tracing : public AuthTest {
 protected:
  void SetUp() override {
    rig.member(0).options.tracing = {.url = kCollectorUrl, .service_name = "etcd", .instance_id = "first"};
    rig.member(0).options.warning_unary_ns = kSecond / 10;
    start_secured();
    machine = rig.add_machine().machine.get();
  }
  void TearDown() override { stop_collector(); }

  // It borrows the transport of a member that keeps running.
  void start_collector() {
    rig.net.listen(
        kCollectorUrl,
        {"collector", machine, &collector, {rig.member(1).transport.get()}, plugin::ListenerRole::kClient});
  }
  void stop_collector() {
    machine->resume();
    rig.net.kill("collector");
    machine->kill();
  }
  template <typename Request>
  CallRef traced(Id method, const Request& request, const char* traceparent = kSampled) {
    CallRef call = open(root, method);
    call->traceparent = traceparent;
    call->send(request);
    call->half_close();
    return call;
  }
  // They must be served at once, whatever the collector does.
  void traced_gets(size_t count) {
    for (size_t n = 0; n < count; ++n) {
      const CallRef call = traced(Id::kKVRange, api::RangeRequest{.key = "k", .serializable = true});
      ASSERT_TRUE(wait([&] { return call->ended; }, kSecond / 100) && call->ok());
    }
  }
  uint64_t spans(const std::string& result) {
    telemetry::MetricsWriter page;
    rig.member(0).node->monitor().write_metrics(&page);
    const std::string name = "quorate_trace_spans_total{result=\"" + result + "\"} ";
    return std::stoull(page.text().substr(page.text().find(name)).substr(name.size()));
  }
  size_t lines(std::string_view message) {
    const std::string log = rig.logs();
    size_t count = 0;
    for (size_t at = log.find(message); at != std::string::npos; at = log.find(message, at + 1)) ++count;
    return count;
  }

  Collector collector;
  Machine* machine = nullptr;  // the collector's
};

TEST_F(Tracing, ASpanHasItsParentAndStepsButNoKeyAndNoUser) {
  start_collector();
  rig.member(0).disk.slow_sync_ns = kSecond / 5;
  const uint64_t began_unix_ns = rig.member(0).machine->clock().unix_ns();
  traced(Id::kKVPut, api::PutRequest{.key = "secret-key\xff", .value = "secret-value"});
  traced(Id::kKVRange, api::RangeRequest{.key = "k"}, kNotSampled);
  ASSERT_EQ(watch(root, "k"), "");
  rig.time.run_for(3 * kSecond);

  ASSERT_EQ(collector.spans.size(), 1u);
  const std::string& span = collector.spans[0];
  EXPECT_EQ(fields_of(span, 1).at(0), "\x0a\xf7\x65\x19\x16\xcd\x43\xdd\x84\x48\xeb\x21\x1c\x80\x31\x9c");
  EXPECT_EQ(fields_of(span, 4).at(0), "\xb7\xad\x6b\x71\x69\x20\x33\x31");
  EXPECT_EQ(fields_of(span, 5).at(0), "etcdserverpb.KV/Put");
  uint64_t start_ns = 0, end_ns = 0;
  std::memcpy(&start_ns, fields_of(span, 7).at(0).data(), sizeof start_ns);
  std::memcpy(&end_ns, fields_of(span, 8).at(0).data(), sizeof end_ns);
  EXPECT_LT(start_ns - began_unix_ns, kSecond / 100);
  EXPECT_NEAR(end_ns - start_ns, 0.2 * kSecond, 0.01 * kSecond);
  auto attributes = attributes_of(span, 9);
  EXPECT_EQ(attributes["rpc.response.status_code"], "OK");
  EXPECT_NEAR(std::stod(attributes["quorate.step.log_sync_us"]), 200'000, 10'000);
  const std::map<std::string, std::string> resource = {{"service.name", "etcd"},
                                                       {"service.instance.id", "first"}};
  EXPECT_EQ(attributes_of(fields_of(fields_of(collector.requests[0], 1).at(0), 1).at(0), 1), resource);
  EXPECT_FALSE(has(collector.requests[0], "secret") || has(collector.requests[0], "root"));
  EXPECT_EQ(lines(std::string(R"("trace-id":")") + kTrace), 1u);
}

TEST_F(Tracing, AFailureHasOnlyItsCodeAndIsAnErrorIfTheServerIsAtFault) {
  start_collector();
  traced(Id::kKVPut, api::PutRequest{.key = "k", .lease = 404});
  rig.time.run_for(kSecond);
  for (const size_t other : {1, 2}) rig.member(other).machine->pause();
  traced(Id::kKVPut, api::PutRequest{.key = "k"});
  ASSERT_TRUE(wait([&] { return collector.spans.size() == 2; }, 20 * kSecond));
  EXPECT_EQ(attributes_of(collector.spans[0], 9)["rpc.response.status_code"], "NOT_FOUND");
  EXPECT_TRUE(fields_of(collector.spans[0], 15).empty());
  EXPECT_EQ(attributes_of(collector.spans[1], 9)["rpc.response.status_code"], "UNAVAILABLE");
  EXPECT_EQ(fields_of(collector.spans[1], 15).at(0), "\x18\x02");
  EXPECT_FALSE(has(collector.spans[0] + collector.spans[1], "etcdserver:"));
}

TEST_F(Tracing, SpansWaitForAnAbsentCollectorUntilTheQueueIsFull) {
  traced_gets(SpanExporter::kMaxQueued + 7);
  rig.time.run_for(60 * kSecond);
  EXPECT_EQ(spans("dropped"), 7u);
  EXPECT_EQ(lines("cannot export traces"), 1u);
  start_collector();
  rig.time.run_for(SpanExporter::kMaxPauseNs + kSecond);
  EXPECT_EQ(spans("exported"), SpanExporter::kMaxQueued);
  EXPECT_EQ(collector.spans.size(), SpanExporter::kMaxQueued);
  EXPECT_EQ(collector.requests.size(), SpanExporter::kMaxQueued / SpanExporter::kMaxBatch);
  EXPECT_EQ(lines("traces are exported again"), 1u);
}

TEST_F(Tracing, ACollectorThatHangsHasOneExportAtATimeAndDelaysNoStop) {
  start_collector();
  collector.responds = false;
  traced_gets(SpanExporter::kMaxBatch + 3);
  rig.time.run_for(SpanExporter::kTimeoutNs - kSecond);
  EXPECT_EQ(collector.requests.size(), 1u);
  ASSERT_TRUE(wait([&] { return collector.requests.size() == 2; }));
  EXPECT_EQ(spans("dropped"), SpanExporter::kMaxBatch);
  EXPECT_TRUE(rig.stop(0, kSecond / 10));
  EXPECT_EQ(lines("cannot export traces"), 1u);
}

TEST_F(Tracing, ACollectorThatNeverEndsItsHandshakeLosesNoSpan) {
  start_collector();
  machine->pause();
  traced_gets(3);
  rig.time.run_for(30 * kSecond);
  machine->resume();
  rig.time.run_for(SpanExporter::kMaxPauseNs + 2 * kSecond);
  EXPECT_EQ(std::tuple(spans("exported"), spans("dropped")), std::tuple(3u, 0u));
}

TEST_F(Tracing, ARestartBetweenTwoExportsIsNoOutage) {
  for (size_t round = 1; round <= 3; ++round) {
    start_collector();
    traced_gets(1);
    rig.time.run_for(2 * kSecond);
    EXPECT_EQ(spans("exported"), round);
    stop_collector();
  }
  EXPECT_EQ(lines("cannot export traces"), 0u);
}

TEST_F(Tracing, SpansThatTheCollectorRefusesCountAsDropped) {
  start_collector();
  collector.response = "\x0a\x02\x08\x02";  // partial_success { rejected_spans: 2 }
  traced_gets(5);
  rig.time.run_for(2 * kSecond);
  EXPECT_EQ(std::tuple(spans("exported"), spans("dropped")), std::tuple(3u, 2u));
  collector.code = static_cast<uint32_t>(api::GrpcCode::kUnavailable);
  traced_gets(4);
  rig.time.run_for(20 * kSecond);
  EXPECT_EQ(std::tuple(spans("exported"), spans("dropped")), std::tuple(3u, 6u));
  EXPECT_EQ(collector.requests.size(), 2u) << "an export is not repeated";
}

}  // namespace
}  // namespace quorate::test::tracing
