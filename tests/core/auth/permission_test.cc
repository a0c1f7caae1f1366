// Who may use which keys: random grants against random requests, and the advisories of etcd's history.
#include "support/auth/auth_rig.h"
#include "support/dice.h"

namespace quorate::test {
namespace {

api::RequestOp op_of(const api::PutRequest& put) {
  api::RequestOp op;
  op.set_request_put(&put);
  return op;
}
api::RequestOp op_of(const api::TxnRequest& txn) {
  api::RequestOp op;
  op.set_request_txn(&txn);
  return op;
}

// ---- Random grants

// The keys of up to three bytes of a small alphabet. Bounds have up to two, so every gap between them holds a
// key.
std::vector<std::string> small_keys(size_t length) {
  std::vector<std::string> keys = {""};
  for (size_t i = 0; i < keys.size() && keys[i].size() < length; ++i) {
    for (const char c : {'\0', 'a', 'b', '\xff'}) keys.push_back(keys[i] + c);
  }
  keys.erase(keys.begin());
  return keys;
}

struct Span {
  std::string key, end;
  bool holds(const std::string& k) const {
    if (end.empty()) return k == key;
    return k >= key && (end == kNoEnd || k < end);
  }
};

TEST_F(AuthTest, RandomRequestsReachExactlyTheGrantedKeys) {
  start_secured();
  constexpr uint64_t kSeed = 11;
  Dice dice(kSeed);
  const std::vector<std::string> bounds = small_keys(2), keys = small_keys(3);
  const auto random_span = [&] {
    Span span{bounds[dice.below(bounds.size())], ""};
    if (const uint64_t shape = dice.below(4); shape != 0)
      span.end = shape == 1 ? std::string(kNoEnd) : bounds[dice.below(bounds.size())];
    if (!span.end.empty() && span.end != kNoEnd && span.end <= span.key) span.end.clear();
    return span;
  };
  uint64_t allowed = 0, denied = 0;
  for (int round = 0; round < 40; ++round) {
    const std::string name = std::to_string(round), token = user_with_role(name);
    std::map<std::pair<std::string, std::string>, Type> grants;
    for (uint64_t n = dice.below(8); n > 0; --n) {
      const Span span = random_span();
      grant(name, grants[{span.key, span.end}] = static_cast<Type>(dice.below(3)), span.key, span.end);
    }
    const auto may = [&](Type wanted, const Span& span) {
      return std::all_of(keys.begin(), keys.end(), [&](const std::string& key) {
        return !span.holds(key) || std::any_of(grants.begin(), grants.end(), [&](const auto& g) {
          return (g.second == wanted || g.second == Type::kReadWrite) &&
                 Span{g.first.first, g.first.second}.holds(key);
        });
      });
    };
    for (int i = 0; i < 50; ++i) {
      member = dice.below(3);
      const Span span = random_span();
      const bool prev_kv = dice.chance(300'000);
      const uint64_t kind = dice.below(5);
      bool expected = may(Type::kRead, span);
      std::string error;
      if (kind == 0) {
        error = get(token, span.key, span.end);
      } else if (kind == 1) {
        error = watch(token, span.key, span.end);
        last->cancel();
      } else if (kind == 2) {
        expected = may(Type::kWrite, span) && (!prev_kv || expected);
        error = as(token, Id::kKVDeleteRange,
                   api::DeleteRangeRequest{.key = span.key, .range_end = span.end, .prev_kv = prev_kv});
      } else {
        // A compare, and a put in a nested transaction in either branch.
        const Span point{random_span().key, ""};
        expected = expected && may(Type::kWrite, point) && (!prev_kv || may(Type::kRead, point));
        api::Compare compare;
        compare.key = span.key;
        compare.range_end = span.end;
        const api::PutRequest write{.key = point.key, .prev_kv = prev_kv};
        api::RequestOp inner_op = op_of(write);
        const api::TxnRequest inner{.failure = {&inner_op, 1}};
        api::RequestOp op = op_of(inner);
        api::TxnRequest txn{.compare = {&compare, 1}};
        (kind == 3 ? txn.success : txn.failure) = {&op, 1};
        error = as(token, Id::kKVTxn, txn);
      }
      ASSERT_EQ(error, expected ? "" : kDenied)
          << "seed " << kSeed << ", round " << round << ", request " << i;
      ++(expected ? allowed : denied);
    }
  }
  EXPECT_GT(allowed, 200u);
  EXPECT_GT(denied, 200u);
}

// ---- Advisories

class Advisory : public AuthTest {
 protected:
  void SetUp() override {
    start_secured();
    user = user_with_role("user");
  }
  std::string user;
};

TEST_F(Advisory, Cve2026_73499_AWatchOfOneKeyCannotBeOpenEnded) {
  grant("user", Type::kRead, "a");
  EXPECT_EQ(watch(user, "a"), "");
  EXPECT_EQ(watch(user, "a", kNoEnd), kDenied);
  EXPECT_EQ(watch(user, "", kNoEnd), kDenied);
}

TEST_F(Advisory, Cve2026_44283_APutInATransactionNeedsReadForPrevKvAndWriteForItsLease) {
  grant("user", Type::kWrite, "a");
  lease_with_key(1, "other");
  const auto in_txn = [&](const api::PutRequest& request) {
    api::RequestOp op = op_of(request);
    return as(user, Id::kKVTxn, api::TxnRequest{.success = {&op, 1}});
  };
  EXPECT_EQ(in_txn({.key = "a"}), "");
  EXPECT_EQ(in_txn({.key = "a", .prev_kv = true}), kDenied);
  EXPECT_EQ(in_txn({.key = "a", .lease = 1}), kDenied);
  EXPECT_EQ(put(user, "a", 1), kDenied);
}

TEST_F(Advisory, Cve2026_33343_NestedTransactionsAreCheckedInBothBranches) {
  const api::PutRequest write{.key = "other"};
  api::RequestOp op = op_of(write);
  for (int depth = 0; depth < 8; ++depth) {
    api::TxnRequest txn;
    (depth % 2 == 0 ? txn.failure : txn.success).push_back(arena, op);
    EXPECT_EQ(as(user, Id::kKVTxn, txn), kDenied) << depth;
    op = op_of(*arena.make(txn));
  }
}

TEST_F(Advisory, Cve2026_33413_MaintenanceAndLeaseCallsAreChecked) {
  lease_with_key(1, "other");
  const api::AlarmRequest raise{.action = api::AlarmRequest::AlarmAction::kActivate,
                                .alarm = api::AlarmType::kNoSpace};
  EXPECT_EQ(as(user, Id::kMaintenanceAlarm, raise), kDenied);
  EXPECT_EQ(as(user, Id::kKVCompact, api::CompactionRequest{.revision = 1}), kDenied);
  EXPECT_EQ(as(user, Id::kLeaseKeepAlive, api::LeaseKeepAliveRequest{.ID = 1}), kDenied);
  EXPECT_EQ(as("", Id::kClusterMemberList, api::MemberListRequest()), kAnonymous);
}

TEST_F(Advisory, Cve2023_32082_TimeToLiveDoesNotNameUnreadableKeys) {
  grant("user", Type::kRead, "a");
  grant("user", Type::kRead, "c");
  lease_with_key(1, "a");
  ASSERT_EQ(put(root, "c", 1), "");
  const api::LeaseTimeToLiveRequest with_keys{.ID = 1, .keys = true};
  EXPECT_EQ(as(user, Id::kLeaseTimeToLive, with_keys), "");
  ASSERT_EQ(put(root, "b", 1), "");
  EXPECT_EQ(as(user, Id::kLeaseTimeToLive, with_keys), kDenied);
  EXPECT_EQ(as(user, Id::kLeaseTimeToLive, api::LeaseTimeToLiveRequest{.ID = 1}), "");
}

// Also GHSA-528j-9r78-wffx.
TEST_F(Advisory, Cve2021_28235_PasswordsAndTokensReachNoLog) {
  rig.member(0).auth->keeps_records = true;
  const Index before = replica(0).storage().raft->log().last().index;
  add_user("another");
  const std::string another = login("another");
  EXPECT_EQ(try_login("canary-as-name", "canary-wrong"), kBadLogin);
  EXPECT_EQ(as(root, Id::kAuthUserChangePassword,
               api::AuthUserChangePasswordRequest{.name = "user", .password = "canary-new"}),
            "");
  EXPECT_EQ(get(user, "a"), kBadToken);
  std::string all = rig.logs();
  for (const std::string& record : rig.member(0).auth->records) all += record;
  const raft::RaftLog& log = replica(0).storage().raft->log();
  ASSERT_LE(log.base().index, before);
  for (Index i = before + 1; i <= log.last().index; i = i + 1)
    all.append(log.at(i).data.chars(), log.at(i).data.size());
  EXPECT_NE(all.find("another"), std::string::npos);
  for (const std::string& secret : {std::string("canary"), another, user, root})
    EXPECT_EQ(all.find(secret), std::string::npos) << secret;
}

TEST_F(Advisory, Cve2020_15115_GuessingPasswordsIsRateLimited) {
  const uint64_t before = rig.member(0).auth->checks;
  std::vector<CallRef> guesses;
  for (int i = 0; i < 200; ++i) {
    guesses.push_back(open("", Id::kAuthenticate));
    guesses.back()->send(api::AuthenticateRequest{.name = "root", .password = std::to_string(i)});
    guesses.back()->half_close();
  }
  ASSERT_TRUE(wait([&] {
    return std::all_of(guesses.begin(), guesses.end(), [](const CallRef& c) { return c->ended; });
  }));
  EXPECT_LT(rig.member(0).auth->checks - before, 40u);
  EXPECT_EQ(guesses.back()->code, api::GrpcCode::kResourceExhausted) << guesses.back()->text;
  EXPECT_EQ(get(root, "a"), "") << "tokens are not affected";
  rig.time.run_for(3 * kSecond);
  EXPECT_EQ(try_login("root", password_of("root")), "");
}

TEST_F(Advisory, GhsaVjg6_93fv_qv64_ALoginOfACertificateOnlyUserIsLoggedAsSuch) {
  const api::UserAddOptions options{.no_password = true};
  ASSERT_EQ(as(root, Id::kAuthUserAdd, api::AuthUserAddRequest{.name = "cn", .options = &options}), "");
  EXPECT_EQ(try_login("cn", ""), api::kNoPasswordUser);
  EXPECT_NE(rig.logs().find("no password user"), std::string::npos);
}

TEST_F(Advisory, Cve2026_33186_APathWithoutItsSlashReachesNoHandler) {
  const CallRef call = rig.call(0, "etcdserverpb.KV/Put", api::PutRequest{.key = "a"});
  EXPECT_FALSE(call->ok());
  ASSERT_EQ(get(root, "a"), "");
  EXPECT_EQ(last->reply<api::RangeResponse>(arena).count, 0);
}

TEST_F(Advisory, AnUndecodableRequestIsRefused) {
  const std::string bytes = wire::encode_to_string(api::PutRequest{.key = "a"}) + "\x12\x7f";
  EXPECT_NE(send(user, Id::kKVPut, plugin::Buffer::copy_of({bytes.data(), bytes.size()})), "");
}

}  // namespace
}  // namespace quorate::test
