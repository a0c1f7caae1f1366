# The v2 commands of etcdctl (ETCDCTL_API=2), for a new single member. The format: tests/support/e2e/ctl_script.h
ls
set /foo bar
set /foo baz
set /empty ''
set /stdin << from stdin\n
set /odd 'a b&c=d+e%f<g>'
get /foo
get /odd
get /stdin
get --quorum /foo
get /missing
get /foo/below
get
set
-o extended get /foo
-o json get /foo
-o extended set /foo qux
-o json set /foo bar
set --swap-with-value wrong /foo new
set --swap-with-value bar /foo new
set --swap-with-index 1 /foo newer
set --swap-with-value bar /missing new
set /ttl v --ttl 1000
set / v
mk /made one
mk /made two
update /made three
update /missing three
update --ttl 1000 /made four
mkdir /dir
mkdir /dir
mkdir /foo/below
mkdir --ttl 1000 /dir/sub
setdir /dir/other
setdir /dir/other
updatedir --ttl 2000 /dir/sub
updatedir --ttl 2000 /missing
set /dir/b 2
set /dir/a 1
set /dir/sub/c 3
set /dir/_hidden h
set /dir v
get /dir
get /dir/_hidden
ls --sort
ls --sort /dir
ls --sort -p /dir
ls --sort --recursive /dir
ls --sort -r -p /
ls --quorum /foo
ls /missing
mk --in-order /queue first
mk --in-order /queue second
ls --sort /queue
rm /made
rm /made
rm /dir
rm --dir /dir
rm --dir /dir/other
rm --with-value wrong /foo
rm --with-index 1 /foo
rm --with-value new /foo
-o json rm /empty
rmdir /dir/sub
rm /dir/sub/c
rmdir /dir/sub
rmdir /odd
rmdir /missing
rm --recursive /dir
rm -r /
ls --sort -r
# Watches start at an index, so that it does not matter when they connect.
watch --after-index 3 /foo
watch --after-index 4 /foo
-o extended watch --after-index 4 /foo
-o json watch --after-index 4 /foo
watch --after-index 3 --recursive /queue
start once watch --after-index 3 /later
set /later now
wait once
start forever watch --forever --recursive --after-index 3 /tree
set /tree/a 1
set /tree/b 2
rm /tree/a
set /tree/c last
until forever last\n
stop forever
start exec exec-watch --after-index 3 -r /run -- sh -c 'echo $ETCD_WATCH_ACTION $ETCD_WATCH_KEY $ETCD_WATCH_VALUE'
set /run go
until exec go\n
stop exec
member list
cluster-health
member remove 1234
member update 1234 http://127.0.0.1:1
