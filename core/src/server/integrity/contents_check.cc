#include "server/integrity/contents_check.h"

#include <map>

#include "peer/methods.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::server {
namespace {

// A question has no records; an answer without a range: nothing is known.
plugin::Buffer encode(const mvcc::Proof& proof) {
  wire::Writer out(64);
  out.varint_field(1, static_cast<uint64_t>(proof.from));
  out.varint_field(2, static_cast<uint64_t>(proof.to));
  out.varint_field(3, proof.records.count);
  out.varint_field(4, proof.records.mains);
  out.varint_field(5, proof.records.digest);
  out.varint_field(6, proof.digest);
  return out.take();
}

bool decode(const plugin::Buffer& bytes, mvcc::Proof* out) {
  wire::FieldReader fields({bytes.chars(), bytes.size()});
  while (fields.next()) {
    if (!fields.is_varint()) continue;
    if (fields.number() == 1) out->from = static_cast<int64_t>(fields.varint());
    if (fields.number() == 2) out->to = static_cast<int64_t>(fields.varint());
    if (fields.number() == 3) out->records.count = fields.varint();
    if (fields.number() == 4) out->records.mains = fields.varint();
    if (fields.number() == 5) out->records.digest = fields.varint();
    if (fields.number() == 6) out->digest = fields.varint();
  }
  return fields.ok();
}

}  // namespace

struct ContentsCheck::Round {
  mvcc::Proof own;
  std::map<MemberId, uint64_t> answers;
  size_t open = 0;
};

void ContentsCheck::compare(const mvcc::Proof& own) {
  auto round = std::make_shared<Round>();
  round->own = own;
  std::vector<MemberId> others;
  for (MemberId member : hooks_.config().members()) {
    if (member != self_) others.push_back(member);
  }
  round->open = others.size();
  const uint64_t deadline_ns = runtime_.executor->clock().monotonic_ns() + kPatience;
  for (MemberId member : others) {
    hooks_.call(member, peer::kContentsMethod, encode({own.from, own.to, {}, 0}), deadline_ns,
                [this, alive = std::weak_ptr<bool>(alive_), round, member](const api::RpcError& error,
                                                                           plugin::Buffer reply) {
                  if (alive.expired()) return;
                  mvcc::Proof theirs;
                  if (error.ok() && decode(reply, &theirs) && theirs.from == round->own.from &&
                      theirs.to == round->own.to && theirs.records == round->own.records)
                    round->answers[member] = theirs.digest;
                  if (--round->open == 0) judge(*round);
                });
  }
}

void ContentsCheck::judge(const Round& round) const {
  const Verdict verdict = judge_hashes(hooks_.config(), self_, round.own.digest, round.answers);
  if (verdict != Verdict::kAgreed) hooks_.on_difference(verdict, round.own);
}

void ContentsCheck::on_request(
    const peer::Request& request, peer::Answer& answer,
    const std::function<std::optional<mvcc::Proof>(int64_t from, int64_t to)>& find) {
  mvcc::Proof asked;
  if (!decode(request.message, &asked))
    return answer({api::GrpcCode::kInvalidArgument, "the request is malformed"}, {});
  answer({}, encode(find(asked.from, asked.to).value_or(mvcc::Proof())));
}

}  // namespace quorate::server
