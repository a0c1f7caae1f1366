# Users, roles and permissions, as root, alice (reads and writes /app/), bob (reads /app/) and nobody.
flags: --bcrypt-cost=4
auth enable
user add root:rootpw
user add root:again
user add alice:alicepw
user add bob --new-user-password bobpw
user add carol --no-password
user add dave --interactive=false << davepw\n
user list
user get absent
user delete absent
role add writer
role add writer
role add reader
role add locker
role list
role get absent
role grant-permission writer readwrite /app/ --prefix
role grant-permission writer write /inbox
role grant-permission reader read /app/ --prefix
role grant-permission reader read a c
role grant-permission reader read c e
role grant-permission reader read x --from-key
role grant-permission reader read z a
role grant-permission absent read k
role grant-permission locker readwrite mutex/ --prefix
role grant-permission locker readwrite chair/ --prefix
role get writer
role get reader
role get reader -w json
role revoke-permission reader a b
user grant-role alice writer
user grant-role alice locker
user grant-role alice writer
user grant-role bob reader
user grant-role bob absent
user grant-role absent reader
user revoke-role bob writer
user get alice
user get alice --detail
put /app/before 1 --user alice:alicepw
auth enable

# Logins
get /app/before
put /app/k v
user list
get /app/before --user alice:wrong
get /app/before --user absent:pw
get /app/before --user carol:pw
get /app/before --user alice:alicepw
get /app/before --user dave:davepw

# Keys
put /secret s --user root:rootpw
put /app/k v --user alice:alicepw
put /app/k w --user bob:bobpw
put /app0 v --user alice:alicepw
put /inbox 1 --user alice:alicepw
put /inbox 2 --prev-kv --user alice:alicepw
get /inbox --user alice:alicepw
get /app/ --prefix --user bob:bobpw
get /app/ --prefix --consistency s --user bob:bobpw
get /app --prefix --user bob:bobpw
get /app/ --from-key --user bob:bobpw
get '' --prefix --user bob:bobpw
get a e --user bob:bobpw
get a f --user bob:bobpw
get y --from-key --user bob:bobpw
del /app/k --user bob:bobpw
del /app/ --from-key --user alice:alicepw
del /inbox --prev-kv --user alice:alicepw
del /inbox --user alice:alicepw
txn --user alice:alicepw << value("/app/k") = "v"\n\nput /app/t 1\n\nget /app/k\n\n
txn --user alice:alicepw << value("/secret") = "s"\n\nput /app/t 2\n\n\n
txn --user alice:alicepw << value("/app/k") = "v"\n\nput /app/t 3\n\nget /secret\n\n
txn --user bob:bobpw << \nget /app/t\n\n\n
txn --user bob:bobpw << \ndel /app/t\n\n\n

# Leases
lease grant 600 --user root:rootpw
lease grant 600 --user alice:alicepw
lease grant 600
put /secret s --lease $L1 --user root:rootpw
put /app/l v --lease $L1 --user alice:alicepw
put /app/l v --lease $L2 --user alice:alicepw
lease timetolive $L1 --keys --user alice:alicepw
lease timetolive $L2 --keys --user bob:bobpw
lease keep-alive $L2 --once --user alice:alicepw
lease revoke $L1 --user alice:alicepw
lease revoke $L2 --user bob:bobpw
lease revoke $L2 --user alice:alicepw
lease revoke $L1 --user root:rootpw

# Watches
start w watch /app/ --prefix --rev 1 --user bob:bobpw
put /app/watched seen --user alice:alicepw
until w seen
stop w
watch /secret --user bob:bobpw
watch /app --prefix --user bob:bobpw
watch /app/k

# Locks and elections
start a lock mutex --user alice:alicepw
until a mutex/
start b lock mutex --user root:rootpw
stop a
until b mutex/
stop b
lock mutex true --user alice:alicepw
lock mutex true --user bob:bobpw
start e elect chair first --user alice:alicepw
until e first
stop e
elect chair second --user bob:bobpw

# Administration
user list --user alice:alicepw
user get alice --user alice:alicepw
user get bob --user alice:alicepw
role get writer --user alice:alicepw
role get reader --user alice:alicepw
role list --user alice:alicepw
user add eve:pw --user alice:alicepw
user grant-role alice root --user alice:alicepw
user passwd alice --interactive=false --user alice:alicepw << mine\n
auth disable --user alice:alicepw
compaction 2 --user alice:alicepw
compaction 2 --user root:rootpw
defrag --user alice:alicepw
member list --user bob:bobpw
member remove $MEMBER --user bob:bobpw
alarm list --user bob:bobpw
user delete root --user root:rootpw
user revoke-role root root --user root:rootpw
role delete root --user root:rootpw
role get root --user root:rootpw

# Changes take effect
user passwd alice --interactive=false --user root:rootpw << newpw\n
get /app/k --user alice:alicepw
get /app/k --user alice:newpw
role revoke-permission reader /app/ --prefix --user root:rootpw
get /app/k --user bob:bobpw
role grant-permission writer read /app/ --prefix --user root:rootpw
put /app/k w --user alice:newpw
role delete writer --user root:rootpw
user get alice --user root:rootpw
get /app/k --user alice:newpw
user grant-role bob root --user root:rootpw
user list --user bob:bobpw
user delete bob --user root:rootpw
user list --user bob:bobpw
auth disable --user root:rootpw
get /app/k
user list
