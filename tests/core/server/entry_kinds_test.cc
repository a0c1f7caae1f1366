// The columns of the table of entry kinds, for the numbers that were released.
#include "server/state/entry_kinds.h"

#include <gtest/gtest.h>

#include <string>

namespace quorate::server {
namespace {

constexpr int kReleasedKinds = 18;

TEST(EntryKinds, DecideAsTheReleasesDo) {
  using OnStandby = EntryKindInfo::OnStandby;
  for (int number = 1; number <= kReleasedKinds; ++number) {
    SCOPED_TRACE(number);
    const EntryKindInfo& row = info_of(static_cast<EntryKind>(number));
    EXPECT_EQ(row.route == EntryKindInfo::Route::kKeyWrite, number <= 6);
    EXPECT_EQ(row.at_start == EntryKindInfo::AtStart::kHoldsReads, number <= 6 || number >= 13);
    EXPECT_EQ(row.on_standby == OnStandby::kRetry, number <= 6 || number == 16);
    EXPECT_EQ(row.on_standby == OnStandby::kRefuseAuth, number == 11);
    EXPECT_EQ(row.on_standby == OnStandby::kRefuseV2, number == 13);
    const EntryKindInfo::Checked where = authorization_of(row.kind).where;
    EXPECT_EQ(where == EntryKindInfo::Checked::kAtApply,
              number <= 3 || number == 6 || number == 11 || number == 13);
    EXPECT_EQ(where == EntryKindInfo::Checked::kAtLeader, number == 4 || number == 5 || number == 7);
  }
}

TEST(EntryKinds, KeepTheirMetricLabels) {
  std::string labels;
  for (int number = 1; number <= kReleasedKinds; ++number)
    labels.append(info_of(static_cast<EntryKind>(number)).metric_label).append(" ");
  EXPECT_EQ(labels,
            "Put DeleteRange Txn Compaction LeaseGrant LeaseRevoke Alarm ClusterMemberAttrSet "
            "ClusterVersionSet ForgetMembers AuthChange Authenticate V2Write V2Expire 15 16 17 18 ");
}

TEST(EntryKinds, AreDecodedOnlyIfTheyHaveARow) {
  for (size_t number = 0; number < 32; ++number) {
    const bool has_row = number >= 1 && number <= kEntryKinds.size();
    EXPECT_EQ(decode_entry(encode_entry(static_cast<EntryKind>(number), "")).has_value(), has_row) << number;
  }
}

}  // namespace
}  // namespace quorate::server
