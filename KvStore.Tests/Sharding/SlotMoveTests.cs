using System.Net;
using System.Net.Sockets;
using KvStore.Client;
using KvStore.Node.Sharding;
using KvStore.Storage;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Sharding;

public sealed class SlotMoveTests : SlotMoveTestBase
{
    private static readonly ShardClient Client = CreateClient(new HttpClient());

    private ShardRouter SourceRouter => Source.Nodes.Leader.Services.GetRequiredService<ShardRouter>();

    private Dictionary<string, Uri> Urls =>
        new[] { Source, Target }.ToDictionary(shard => shard.Name, shard => shard.Primary.Address);

    [Fact]
    public async Task Everything_moves_there_and_back_with_the_changes_during_the_copy()
    {
        await RunAsync(
            Source,
            "SET {a}text v PXAT 9999999999999",
            "SETRANGE {a}long 700000 end",
            "HSET {a}hash f 1 g 2",
            "HPEXPIREAT {a}hash 9999999999999 FIELDS 1 f",
            $"RPUSH {{a}}old {string.Join(' ', Enumerable.Range(0, 6_000))}",
            "SADD {a}set x y",
            "SADD {a}gone x",
            "XADD {a}stream 1-1 f v",
            "XGROUP CREATE {a}stream group 0",
            "SCRIPT LOAD \"return 1\"",
            "SET b stays",
            "SELECT 3",
            "ZADD {a}scores 1 x 2 y");
        var adding = await AddUntilAsync(response => response.Index > 0);
        await RunAsync(
            Source,
            "RENAME {a}old {a}list",
            "LPOP {a}list",
            "DEL {a}gone",
            $"SET {{a}}large {new string('x', 3 << 20)}",
            "HPEXPIREAT {a}hash 8888888888888 FIELDS 1 g",
            "XREADGROUP GROUP group ada STREAMS {a}stream >",
            "SCRIPT LOAD \"return 2\"",
            "MOVE {a}set 3");
        string[] reads =
        [
            "KEYS {a}*", "PEXPIRETIME {a}text", "GETRANGE {a}long -3 -1", "BITCOUNT {a}large", "HGETALL {a}hash",
            "HPEXPIRETIME {a}hash FIELDS 2 f g", "LRANGE {a}list 0 -1", "XPENDING {a}stream group",
            "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 a",
            "EVALSHA 7f923f79fe76194c868d7e1d0820de36700eb649 1 a",
            "SELECT 3", "ZRANGE {a}scores 0 -1 WITHSCORES", "SMEMBERS {a}set",
        ];
        var expected = await RunAsync(Source, reads);
        Assert.Equal(["*0", "$-1", "*2 $1 0 *0"], await RunAsync(Target, "KEYS *", "RANDOMKEY", "SCAN 0"));

        await ResumeAsync(adding);

        Assert.Equal(expected, await RunAsync(Target, reads));
        Assert.Equal([":1", "$5 stays"], await RunAsync(Source, "DBSIZE", "GET b"));
        Assert.Equal(Moved, await Source.Primary.ExecuteAsync("GET a"));
        (await Source.RunToolAsync("shard remove shard2", TestRun.Token)).AssertSuccess();
        Assert.Equal(expected, await RunAsync(Source, reads));
        Assert.Equal(["+OK", ":0"], await RunAsync(Target, OperatorLogin, "DBSIZE"));
        Assert.DoesNotContain("\"name\":\"shard2\"", $"{await Source.Primary.GetJsonAsync("/shards")}");
    }

    [Fact]
    public async Task A_new_shard_gets_the_users_settings_and_functions_once_and_publishes_no_events()
    {
        const string Load =
            "FUNCTION LOAD REPLACE \"#!lua name=lib\nredis.register_function('f', function() return N end)\"";
        await RunAsync(
            Source,
            "ACL SETUSER shop on >pw ~* +@all",
            "CONFIG SET notify-keyspace-events KEAn",
            Load.Replace("N end", "1 end"),
            "RPUSH a 1");
        var adding = await AddUntilAsync(response => response.Rows is not null);
        Assert.Equal(":1", (await RunAsync(Target, "AUTH shop pw", "FCALL f 0", Load.Replace("N end", "2 end")))[1]);
        using var here = await Source.Primary.ConnectRedisAsync();
        using var there = await Target.Primary.ConnectRedisAsync();
        await Task.WhenAll(here.ExecuteAsync("PSUBSCRIBE __keyspace*"), there.ExecuteAsync("PSUBSCRIBE __keyspace*"));

        await ResumeAsync(adding);

        Assert.Equal(":2", (await RunAsync(Target, "FCALL f 0", "SET {a}first v"))[0]);
        await RunAsync(Source, "SET {b}first v");
        Assert.Contains("{a}first", await there.ReadReplyAsync());
        Assert.Contains("{b}first", await here.ReadReplyAsync());
    }

    [Theory]
    [InlineData(false, ":3")]
    [InlineData(true, ":1")]
    public async Task Only_its_owner_counts_a_moving_key(bool isHandedOver, string sourceSize)
    {
        await RunAsync(Source, "SET {a}1 v", "SET {a}2 v", "SET b v");
        var adding = await AddUntilAsync(response => isHandedOver ? response.IsHandedOver : response.Index > 0);
        await Source.WaitForAsync("INFO keyspace", "keys=3");
        await Target.WaitForAsync("INFO keyspace", "keys=2");

        Assert.Equal([sourceSize], await RunAsync(Source, "DBSIZE"));
        Assert.Equal([":0"], await RunAsync(Target, "DBSIZE"));

        await ResumeAsync(adding);
        Assert.Equal([":1"], await RunAsync(Source, "DBSIZE"));
        Assert.Equal([":2"], await RunAsync(Target, "DBSIZE"));
        Assert.Contains("keys=1,", await Source.Primary.ExecuteAsync("INFO keyspace"));
    }

    [Fact]
    public async Task A_canceled_move_leaves_nothing_on_the_target()
    {
        await RunAsync(Source, "RPUSH a 1");
        Assert.Matches(
            @"shard1 +shard2 +8192-16383",
            (await Source.RunToolAsync($"shard add {Target.Url} --dry-run", TestRun.Token)).Output);
        var adding = await AddUntilAsync(response => response.Index > 0);
        await Target.WaitForAsync("INFO keyspace", "keys=1");

        (await Source.RunToolAsync("shard cancel", TestRun.Token)).AssertSuccess();
        Resumed.SetResult();

        Assert.Contains("An operator has canceled it.", (await adding).Error);
        await Target.WaitUntilEmptyAsync();
        Assert.Equal([":2"], await RunAsync(Source, "RPUSH a 2"));
        (await Source.RunToolAsync("shard rebalance", TestRun.Token)).AssertSuccess();
        Assert.Equal([":3"], await RunAsync(Target, "RPUSH a 3"));
    }

    [Theory]
    [InlineData(true, ":0")]
    [InlineData(false, ":1")]
    public async Task A_flush_during_the_copy_deletes_what_its_shard_owns(bool isOnSource, string length)
    {
        await RunAsync(Source, "RPUSH a 1");
        var adding = await AddUntilAsync(response => response.Index > 0);
        await Target.WaitForAsync("INFO keyspace", "keys=1");

        await RunAsync(isOnSource ? Source : Target, "FLUSHALL");
        await ResumeAsync(adding);

        Assert.Equal([length], await RunAsync(Target, "LLEN a"));
    }

    [Fact]
    public async Task A_target_without_room_for_the_slots_refuses_before_anything_is_copied()
    {
        await RunAsync(Source, "SETRANGE a 3000000 x", "SETRANGE b 3000000 x");
        await JoinAsync();
        await RunAsync(Target, "CONFIG SET maxmemory 2mb");
        StopsAt = response => response.Rows is not null;

        Assert.Matches(@"shard2 has no room: the slots have 30\d{5} bytes.* Raise maxmemory", (await AddAsync()).Error);

        Assert.False(Stopped.Task.IsCompleted);
        await RunAsync(Target, "CONFIG SET maxmemory 4mb");
        await ResumeAsync(AddAsync());
    }

    [Fact]
    public async Task A_shard_has_the_users_of_the_cluster_whenever_it_joins()
    {
        await RunAsync(Source, "ACL SETUSER old");
        await RunAsync(Target, OperatorLogin, "ACL SETUSER intruder");
        (await AddAsync()).AssertSuccess();
        Assert.Equal(await RunAsync(Source, "ACL USERS"), await RunAsync(Target, "ACL USERS"));
        (await Source.RunToolAsync("shard remove shard2", TestRun.Token)).AssertSuccess();
        await RunAsync(Source, "ACL DELUSER old", "ACL SETUSER new");

        (await AddAsync()).AssertSuccess();

        Assert.Equal(await RunAsync(Source, "ACL USERS"), await RunAsync(Target, "ACL USERS"));
    }

    [Fact]
    public async Task A_shard_that_dies_during_its_first_copy_can_be_removed()
    {
        await Source.Nodes.Leader.ExecuteAsync("SET a 1");
        StopsAt = response => response.Index > 0;
        await Client.AddShardAsync(Source.Primary.Address, Target.Entry, TestRun.Token);
        await Target.WaitForAsync("CLUSTER INFO", "cluster_state:ok");
        await Client.StartMoveAsync(Source.Primary.Address, "shard2", "15495", TestRun.Token);
        await Stopped.Task.WaitAsync(Eventually.Deadline, TestRun.Token);
        await Target.Primary.DisposeAsync();

        (await Source.RunToolAsync("shard remove shard2", TestRun.Token).WaitAsync(Eventually.Deadline, TestRun.Token))
            .AssertSuccess();

        Assert.Equal([":2"], await RunAsync(Source, "INCR a"));
    }

    [Fact]
    public async Task The_source_does_not_hand_over_with_a_flush_in_the_backlog()
    {
        var index = 0L;
        var adding = await AddUntilAsync(response => (index = response.Index) > 0);
        await RunAsync(Source, [.. Enumerable.Repeat($"SET b {new string('x', 50_000)}", 100), "FLUSHALL"]);
        var move = SourceRouter.Map!.Move!;

        var response = await PullAsTakingOverAsync(index);

        Assert.Equal((ShardResponse.Types.Outcome.Lost, false), (response.Status, response.IsHandedOver));

        // Nor can an earlier pull that is still running.
        Assert.NotEqual(move, SourceRouter.LatestMap!.Move);
        await ResumeAsync(adding);
    }

    [Fact]
    public async Task No_change_is_copied_from_before_a_flush_that_hides_half_of_it()
    {
        await RunAsync(Source, "SET b 1", "SELECT 1", "RPUSH a 1", "SET b 1");
        var adding = await AddUntilAsync(response => response.Index > 0);
        var filler = Enumerable.Repeat($"SET b {new string('x', 50_000)}", 100);
        await RunAsync(Source, ["SELECT 1", "MOVE a 0", .. filler, "FLUSHDB"]);
        var next = new TaskCompletionSource<ShardResponse>(TaskCreationOptions.RunContinuationsAsynchronously);
        StopsAt = next.TrySetResult;
        Resumed.SetResult();

        Assert.Equal(ShardResponse.Types.Outcome.Lost, (await next.Task).Status);
        (await adding).AssertSuccess();
        Assert.Equal([":1"], await RunAsync(Target, "LLEN a"));
    }

    [Fact]
    public async Task A_copy_that_starts_over_after_the_handover_may_exceed_maxmemory()
    {
        await RunAsync(Source, "SETRANGE a 2999999 x");
        ShardResponse? last = null;
        var adding = await AddUntilAsync(response => (last = response).IsHandedOver);
        await RunAsync(Target, "CONFIG SET maxmemory 1mb");

        last!.Status = ShardResponse.Types.Outcome.Lost;
        Resumed.SetResult();

        await Target.WaitForAsync("STRLEN a", ":3000000");
        (await adding).AssertSuccess();
    }

    [Fact]
    public async Task A_key_that_outgrows_the_target_during_the_copy_cancels_the_move()
    {
        await JoinAsync();
        await RunAsync(Target, "CONFIG SET maxmemory 1mb");
        var adding = await AddUntilAsync(response => response.Index > 0);
        await RunAsync(Source, "SETRANGE a 2999999 x");

        Resumed.SetResult();

        Assert.Contains("can never fit", (await adding).Error);
        Assert.Equal([":3000000"], await RunAsync(Source, "STRLEN a"));
        await RunAsync(Target, "CONFIG SET maxmemory 4mb");
        (await AddAsync()).AssertSuccess();
        Assert.Equal([":3000000"], await RunAsync(Target, "STRLEN a"));
    }

    [Fact]
    public async Task A_run_that_has_found_a_move_does_not_start_it_again_when_it_is_canceled()
    {
        var adding = await AddUntilAsync(response => response.Index > 0);
        var found = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var running = new ShardRebalancer(Client, Urls, []) { OnProgress = OnProgress }.RunAsync(TestRun.Token);
        await Task.WhenAny(found.Task, running);

        (await Source.RunToolAsync("shard cancel", TestRun.Token)).AssertSuccess();
        Resumed.SetResult();

        Assert.Contains("was canceled", (await Assert.ThrowsAsync<NodeException>(() => running)).Message);
        await adding;

        void OnProgress(string status, double progress) =>
            _ = status.StartsWith("Waiting", StringComparison.Ordinal) || found.TrySetResult();
    }

    [Fact]
    public async Task A_run_does_not_start_a_move_again_that_was_canceled_during_an_outage()
    {
        var adding = await AddUntilAsync(response => response.Index > 0);
        using var link = new Link();
        using var http = new HttpClient(link);
        var outage = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var rebalancer = new ShardRebalancer(CreateClient(http), Urls, []) { OnProgress = CutOffOnceMoving };
        var running = rebalancer.RunAsync(TestRun.Token).WaitAsync(Eventually.Deadline, TestRun.Token);
        await Task.WhenAny(outage.Task, running);

        (await Source.RunToolAsync("shard cancel", TestRun.Token)).AssertSuccess();
        Resumed.SetResult();
        Assert.Contains("was canceled", (await adding).Error);
        link.IsDown = false;

        Assert.Contains("was canceled", (await Assert.ThrowsAsync<NodeException>(() => running)).Message);

        // Cuts the link when the run has seen the move. The next call reports a failed poll.
        void CutOffOnceMoving(string status, double progress)
        {
            if (link.IsDown)
            {
                outage.TrySetResult();
            }
            else if (!outage.Task.IsCompleted)
            {
                link.IsDown = !status.StartsWith("Waiting", StringComparison.Ordinal);
            }
        }
    }

    [Fact]
    public async Task A_joining_shard_finds_one_that_is_added_after_it()
    {
        await using var third = new TestShard("shard3");
        await third.StartAsync(Source, Target, third);
        StopsAt = _ => true;
        await Client.AddShardAsync(Source.Primary.Address, Target.Entry, TestRun.Token);
        await Stopped.Task.WaitAsync(Eventually.Deadline, TestRun.Token);

        await Client.AddShardAsync(Source.Primary.Address, third.Entry, TestRun.Token);
        Resumed.SetResult();

        await Target.WaitForAsync("GET a", $"-MOVED 15495 {Source.RedisAddress}");
    }

    [Fact]
    public async Task The_changes_after_a_handover_by_a_late_pull_may_exceed_maxmemory()
    {
        await JoinAsync();
        await RunAsync(Target, "CONFIG SET maxmemory 1mb");
        var index = 0L;
        var adding = await AddUntilAsync(response => (index = response.Index) > 0);
        await RunAsync(Source, "SETRANGE a 2999999 x");

        Assert.True((await PullAsTakingOverAsync(index)).IsHandedOver);
        await ResumeAsync(adding);

        Assert.Equal([":3000000"], await RunAsync(Target, "STRLEN a"));
    }

    [Fact]
    public async Task The_tool_waits_for_a_new_shard_to_start()
    {
        await using var third = new TestShard("shard3");
        using var unready = new TcpListener(IPAddress.Loopback, new Uri(third.Url).Port);
        unready.Start();
        var adding = Source.RunToolAsync($"shard add {third.Url}", TestRun.Token);
        (await unready.AcceptSocketAsync(TestRun.Token).AsTask().WaitAsync(Eventually.Deadline, TestRun.Token))
            .Close(timeout: 0);
        unready.Stop();

        await third.StartAsync(Source, third);

        (await adding.WaitAsync(Eventually.Deadline, TestRun.Token)).AssertSuccess();
    }

    [Fact]
    public async Task Only_the_leader_reports_a_snapshot_as_lost()
    {
        await using var shard = new TestShard("shard1", size: 2);
        await TestShard.StartAllAsync(shard);
        var exporter = shard.Nodes["follower1"].Services.GetRequiredService<SlotMover>().Exporter;
        var move = new SlotMove("move", "shard1", "shard2", new SlotSet(_ => true), 2, MovePhase.Importing);

        await Assert.ThrowsAsync<MoveException>(() => exporter.HandlePullAsync(move, new() { Page = 1 }));
    }

    private static ShardClient CreateClient(HttpClient http) =>
        new(new NodeClient(http) { Credentials = new("Bearer", TestShard.Secret) });

    private Task<ShardResponse> PullAsTakingOverAsync(long index) =>
        Source.Nodes.Leader.Services.GetRequiredService<SlotMover>().Exporter.HandlePullAsync(
            SourceRouter.Map!.Move! with { Phase = MovePhase.TakingOver, SourceIndex = index },
            new() { IsFallingBehind = true });

    private sealed class Link() : DelegatingHandler(NodeClient.CreateHandler(null))
    {
        public bool IsDown { get; set; }

        protected override Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken) =>
            IsDown ? throw new HttpRequestException("The link is down.") : base.SendAsync(request, cancellationToken);
    }
}
