# What operators do to a cluster of three, with etcdctl. How lines are read: ../cluster_script.h
put a 1
get a
@2 get a
@3 get a --consistency=s
# ---- looking
member list
member list -w table
@1 member list -w fields
endpoint status
endpoint status -w table
endpoint status -w fields
endpoint status --cluster
endpoint health
endpoint health -w table
endpoint health --cluster
endpoint hashkv
endpoint hashkv -w table
alarm list
# ---- the lead
move-leader $ID2
endpoint status
@1 move-leader $ID3
@2 move-leader 77
@2 move-leader $ID2
move-leader $ID1
endpoint status -w table
# ---- a voter that nobody starts. An id is made of the URLs and the second: no URLs twice
when-healthy member add known --peer-urls=$PEER1
member add extra --peer-urls=$SPARE1
member list
member list -w table
member add wrong --peer-urls=http://127.0.0.1
member add wrong --peer-urls=nonsense
member add wrong
member promote $NEW1
member promote $ID1
member promote 77
member update $NEW1 --peer-urls=$SPARE3
member update $NEW1 --peer-urls=$PEER1
member update 77 --peer-urls=$SPARE1
member list -w table
member remove 77
member remove $NEW1
member remove $NEW1
member list
# ---- a learner
when-healthy member add late --learner --peer-urls=$SPARE3
member add later --learner --peer-urls=$SPARE2
member promote $NEW2
member list -w table
@1 member list -w fields
endpoint status
move-leader $NEW2
member remove $NEW2
member list
@1 get a
endpoint health
# ---- more that nobody starts than the quorum can bear. From here on 3.4 has other members.
when-healthy member add one --peer-urls=$SPARE1,$SPARE2
member add more --peer-urls=$SPARE3,$SPARE4
member add most --peer-urls=$SPARE5
member remove $ID3
member list
