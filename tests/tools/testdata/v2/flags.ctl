# Flags and output formats of the v2 commands, for a new single member. The format: tests/support/e2e/ctl_script.h
# Missing operands
mk
mkdir
rm
rmdir
update
updatedir
setdir
watch
exec-watch
exec-watch /a
set /a
# Keys and values stay text
set a/ x
set '' x
get ''
get /
set '/a b?%#&+' 'x y&z=%20+'
get '/a b?%#&+'
get //b/../a/.
set /minus -5
set -- /minus --ttl
set /lines << one\ntwo\n
-o json get /lines
-o json set /escaped '<é&>"\ 世界'
mk /piped << made
update /piped << updated
# Flag syntax
set -ttl 1099 /t v
-o extended get /t
--output=json get -q /t
-output extended set /t --ttl=1099 w
-o extended set /t --ttl -1 w
--no-sync --timeout 20s --total-timeout 1m get --sort /t
set /t --swap-with-index 0 v
set /t --swap-with-index -1 v
# Formats
-o json mkdir /d
-o extended mkdir /d2
-o json setdir /d3
-o extended setdir /d4 --ttl 1099
setdir /a
-o json updatedir /d --ttl 1099
-o extended updatedir /d2
-o json updatedir /d
set /d/x 1
mkdir /d/y
set /d/y/z 1
-o json get /d
-o json get /missing
-o json ls /d -r --sort
-o extended ls /d
-o extended ls /d/x
ls -p /d/x
ls -q -p --sort /d
-o json mk --ttl 1099 --in-order /q v
-o json update /t v
-o json mk /t v
-o json set /cas one
-o json set /cas two --swap-with-index 29 --swap-with-value one
-o extended set /cas three --swap-with-value two
-o extended rm /cas --with-index 31
-o extended rm /d/x
-o extended rm -r /d
-o json rm --dir /d2
-o json rmdir /d3
-o extended rmdir /a
rm -r /t
set /d/end last
# Watches skip events of directories.
watch --after-index 14 -r /d
start simple watch -f --after-index 14 -r /d
until simple last\n
stop simple
start extended -o extended watch -f --after-index 14 -r /d
until extended last\n
stop extended
start json -o json watch -f --after-index 14 -r /d
until json "last","nodes":null,"createdIndex":39,"modifiedIndex":39},"prevNode":null}\n
stop json
set /run/key '$(a b); c'
start first exec-watch --after-index 3 -r /run -- sh -c 'echo $ETCD_WATCH_MODIFIED_INDEX "$ETCD_WATCH_VALUE"'
until first c\n
stop first
start last exec-watch --after-index 3 -- printenv ETCD_WATCH_KEY /run/key
until last key\n
stop last
# Debug output
--debug set '/a b' 'x y&' --ttl 1099 --swap-with-value z
--debug --no-sync ls -r --sort /run
--debug mkdir /k
--debug rm --dir -r /k
--debug watch --after-index 3 /run/key
--debug member list
--debug cluster-health
# Members
-o json member list
member add other $PEER
member add other bogus
member update $MEMBER bogus
member update $MEMBER $PEER
start health cluster-health -f
until health second...\n\n
stop health
