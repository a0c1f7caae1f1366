// The handlers of all RPCs, by service. A unary handler ends its call, now or later. A streaming handler
// returns the new call, with one reference for the transport.
//
// [loop]
#pragma once

#include "server/rpc/service_context.h"

namespace quorate::server {

HandlerTable handler_table();

namespace kv {
void range(ServiceContext&, plugin::Ref<UnaryCall>);
void put(ServiceContext&, plugin::Ref<UnaryCall>);
void remove(ServiceContext&, plugin::Ref<UnaryCall>);
void txn(ServiceContext&, plugin::Ref<UnaryCall>);
void compact(ServiceContext&, plugin::Ref<UnaryCall>);
plugin::StreamReader* range_stream(const NewCall&);
}  // namespace kv
namespace leases {
void grant(ServiceContext&, plugin::Ref<UnaryCall>);
void revoke(ServiceContext&, plugin::Ref<UnaryCall>);
void time_to_live(ServiceContext&, plugin::Ref<UnaryCall>);
void list(ServiceContext&, plugin::Ref<UnaryCall>);
plugin::StreamReader* keep_alive(const NewCall&);
}  // namespace leases
namespace maintenance {
void alarm(ServiceContext&, plugin::Ref<UnaryCall>);
void status(ServiceContext&, plugin::Ref<UnaryCall>);
plugin::Buffer encoded_status(ServiceContext&);  // its response
void defragment(ServiceContext&, plugin::Ref<UnaryCall>);
void hash(ServiceContext&, plugin::Ref<UnaryCall>);
void hash_kv(ServiceContext&, plugin::Ref<UnaryCall>);
void move_leader(ServiceContext&, plugin::Ref<UnaryCall>);
void downgrade(ServiceContext&, plugin::Ref<UnaryCall>);
plugin::StreamReader* snapshot(const NewCall&);
}  // namespace maintenance
namespace cluster {
void member_list(ServiceContext&, plugin::Ref<UnaryCall>);
void change_members(ServiceContext&, plugin::Ref<UnaryCall>);
// Judges and proposes a change; this member leads.
void decide_change(ServiceContext&, const AskCall&, UniqueFunction<void(const LeaderAnswer&)> done);
}  // namespace cluster
namespace users {
// Every method of the Auth service.
void serve(ServiceContext&, plugin::Ref<UnaryCall>);
}  // namespace users
namespace locks {
void lock(ServiceContext&, plugin::Ref<UnaryCall>);
void unlock(ServiceContext&, plugin::Ref<UnaryCall>);
}  // namespace locks
namespace elections {
void campaign(ServiceContext&, plugin::Ref<UnaryCall>);
void proclaim(ServiceContext&, plugin::Ref<UnaryCall>);
void leader(ServiceContext&, plugin::Ref<UnaryCall>);
void resign(ServiceContext&, plugin::Ref<UnaryCall>);
plugin::StreamReader* observe(const NewCall&);
}  // namespace elections
namespace health {
void check(ServiceContext&, plugin::Ref<UnaryCall>);
void list(ServiceContext&, plugin::Ref<UnaryCall>);
plugin::StreamReader* watch(const NewCall&);
}  // namespace health
namespace v2_api {
void read(ServiceContext&, plugin::Ref<UnaryCall>);
void write(ServiceContext&, plugin::Ref<UnaryCall>);
void statistics(ServiceContext&, plugin::Ref<UnaryCall>);
plugin::StreamReader* watch(const NewCall&);
}  // namespace v2_api
namespace standby_api {
void status(ServiceContext&, plugin::Ref<UnaryCall>);
void promote(ServiceContext&, plugin::Ref<UnaryCall>);
}  // namespace standby_api
namespace inspect {
void usage(ServiceContext&, plugin::Ref<UnaryCall>);
void member(ServiceContext&, plugin::Ref<UnaryCall>);
// The same for the member that a client has called.
void describe_to_peer(ServiceContext&, const plugin::Buffer& message,
                      UniqueFunction<void(const api::RpcError&, plugin::Buffer)> respond);
void cluster_load(ServiceContext&, plugin::Ref<UnaryCall>);
// This member's part of it, for the member that a client has called.
void report_load_to_peer(ServiceContext&, const plugin::Buffer& message,
                         UniqueFunction<void(const api::RpcError&, plugin::Buffer)> respond);
}  // namespace inspect
namespace watches {
plugin::StreamReader* open(const NewCall&);
}

}  // namespace quorate::server
