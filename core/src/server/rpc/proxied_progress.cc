#include "server/rpc/proxied_progress.h"

#include <algorithm>

#include "server/rpc/reply.h"
#include "wire/reader.h"

namespace quorate::server {

void ProxiedProgress::advance(api::MethodId method, std::string_view response) {
  constexpr uint32_t kV2Index = 2;
  if (api::is_etcd_rpc(method)) revision = std::max(revision, header_revision(response));
  if (!api::is_v2(method)) return;
  for (wire::FieldReader fields(response); fields.next() && fields.is_varint();) {
    if (fields.number() == kV2Index) v2_index = std::max(v2_index, fields.varint());
  }
}

}  // namespace quorate::server
