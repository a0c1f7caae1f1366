#!/usr/bin/env escript
%% Erlang's eetcd, which decodes one message for each DATA frame. See run.py.
-mode(compile).

main([Port, Pid]) ->
    {ok, _} = application:ensure_all_started(eetcd),
    {ok, _} = eetcd:open(etcd, ["127.0.0.1:" ++ Port]),
    Results = [run(Name, Scenario) || {Name, Scenario} <- [
        {"a resumed watch", fun resumed_watch/0},
        {"two watches on a stream", fun two_watches/0},
        {"leases that end together", fun ending_leases/0},
        {"a paused member", fun() -> paused_member(Pid) end},
        {"an election", fun election/0}]],
    halt(length([Result || Result <- Results, Result =/= normal])).

run(Name, Scenario) ->
    {_, Monitor} = spawn_monitor(Scenario),
    receive {'DOWN', Monitor, _, _, Result} -> io:format("~s: ~P~n", [Name, Result, 8]), Result end.

write(Key, Lease) ->
    {ok, #{header := #{revision := Revision}}} = eetcd_kv:put((eetcd_kv:new(etcd))#{key => Key, lease => Lease}),
    Revision.

grant(Seconds) ->
    {ok, #{'ID' := Lease}} = eetcd_lease:grant(etcd, Seconds),
    Lease.

next_message() -> receive Message -> Message after 20000 -> exit(timeout) end.

responses(_, 0) -> [];
responses(Stream, Count) ->
    case eetcd_watch:watch_stream(Stream, next_message()) of
        {ok, Next, Response} -> [Response | responses(Next, Count - 1)];
        {more, Next} -> responses(Next, Count);
        unknown -> responses(Stream, Count)
    end.

resumed_watch() ->
    [First, _] = [write("r", 0) || _ <- [1, 2]],
    [begin
         {ok, Stream, _} = eetcd_watch:watch(etcd, #{key => "r", start_revision => First}),
         [#{events := [_, _]}] = responses(Stream, 1)
     end || _ <- lists:seq(1, 10)].

two_watches() ->
    {ok, One, _} = eetcd_watch:watch(etcd, #{key => "t"}),
    {ok, Both, _} = eetcd_watch:watch(etcd, #{key => "t"}, One),
    write("t", 0),
    [0, 1] = lists:sort([Id || #{watch_id := Id} <- responses(Both, 2)]).

ending_leases() ->
    {ok, Stream, _} = eetcd_watch:watch(etcd, #{key => "l/", range_end => "l0", filters => ['NOPUT']}),
    [write("l/" ++ [Digit], grant(3)) || Digit <- "0123456789"],
    10 = length([Event || #{events := [Event]} <- responses(Stream, 10)]).

%% Two renewals of each lease wait, and get their responses together.
paused_member(Pid) ->
    Leases = [grant(7) || _ <- lists:seq(1, 10)],
    [{ok, _} = eetcd_lease:keep_alive(etcd, Lease) || Lease <- Leases],
    os:cmd("kill -STOP " ++ Pid ++ "; sleep 4.5; kill -CONT " ++ Pid),
    timer:sleep(12000),
    [{ok, _} = eetcd_lease:time_to_live(etcd, Lease, false) || Lease <- Leases].

election() ->
    {ok, Campaign} = eetcd_election:campaign_request(etcd, "e", grant(60), "first"),
    {ok, #{campaign := Leader}} = eetcd_election:campaign_response(Campaign, next_message()),
    {ok, Observer} = eetcd_election:observe(etcd, "e", 5000),
    [spawn(fun() -> eetcd_election:proclaim(etcd, Leader, [Value]) end) || Value <- "123456"],
    "123456" = lists:sort([observe(Observer) || _ <- "123456"]),
    {ok, _} = eetcd_election:resign(etcd, Leader),
    {ok, _} = eetcd_election:campaign(etcd, "e", grant(60), "n"),
    $n = observe(Observer).

observe(Observer) ->
    case eetcd_election:observe_stream(Observer, next_message()) of
        {ok, #{leader := #{value := <<Value>>}}} -> Value;
        unknown -> observe(Observer)
    end.
