# Flags and formats that the other scripts lack, most of them newer than etcdctl 3.4.
flags: --bcrypt-cost=4
put a 1
put b 'größe <&> "q" \ 日本'
txn << \nput c "\x00\xff\t\u200b\U0001F600\177"\nput 'd d' `x`\n\n\n
get b e -w fields
get b e -w=json
get c -wjson --hex
get b e --hex --print-value-only
get a e --count-only
get a e --count-only -w fields
get a e --count-only --keys-only -w fields
get a --print-value-only -w json
get a e --keys-only=false --limit 0x1
get a e --keys-only --min-create-rev 3 --max-create-rev 3
get a e --keys-only --min-mod-rev 4
get a e --min-mod-rev 4 --max-mod-rev 3
get a e --keys-only --sort-by modify --order descend --limit 2
get a e --stream -w json
get a e --stream --limit 1 -w fields
--hex g a
del c e --range --prev-kv -w fields --hex
lease grant 600 -w json
lease timetolive $L1 -w fields --hex
lease list -w fields --hex
lease revoke $L1 -w fields
lease keep-alive 77
member list --consistency s -w fields --hex
member list --consistency x
member update $MEMBER
member remove nonsense
alarm disarm -w fields
downgrade validate 1.0
downgrade cancel
auth status
auth status -w json
auth status -w fields
role add r -w fields
role add s -w json
role grant-permission r READ '' --prefix -w json
role grant-permission r write k --from-key
role grant-permission r read k l --prefix
role grant-permission r delete k
role get r
role get r -w fields
role list -w fields
role list -w json
role revoke-permission r k --from-key
role revoke-permission r '' --prefix
user add u:p:q -w fields
user add :p
user grant-role u r -w fields
user get u -w json
user get u -w fields
user list -w json
user delete u -w table
start w watch a --rev 2 -w json
until w Events
stop w
compaction 4
start w watch a --rev 2 -w json
wait w
put e 1
watch e --rev 4 -- false
watch a --
elect only-a-name
elect -l name proposal
lock
lock name no-such-program
txn << \nput a 2\n
