using System.Net;
using System.Net.Http.Json;
using KvStore.Client;
using KvStore.Node.Sharding;
using KvStore.Storage;
using KvStore.Tests.Cli;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace KvStore.Tests.Sharding;

/// <summary>Adds a second shard to one that has all slots. The hash tag a then moves, and b stays.</summary>
public sealed class SlotMoveTests : IAsyncLifetime, IDisposable
{
    private readonly TemporaryFolder _folder = new();
    private readonly TestShard _source = new("shard1");
    private readonly TestShard _target;
    private readonly TaskCompletionSource _stopped = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _resumed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Func<ShardResponse, bool> _stopsAt = _ => false;

    public SlotMoveTests() => _target = new("shard2", configure: InterceptResponses);

    private string Moved => $"-MOVED 15495 {_target.RedisAddress}";

    private string BackupUrl => Path.Combine(_folder.Path, "backups");

    public async Task InitializeAsync()
    {
        await TestShard.StartAllAsync(_source);
        await _target.StartAsync(_source, _target);
    }

    public Task DisposeAsync() => Task.WhenAll(_source.DisposeAsync().AsTask(), _target.DisposeAsync().AsTask());

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task Everything_moves_there_and_back_with_the_changes_during_the_copy()
    {
        await RunAsync(
            _source,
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
            _source,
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
        var expected = await RunAsync(_source, reads);
        Assert.Equal(["*0", "$-1", "*2 $1 0 *0"], await RunAsync(_target, "KEYS *", "RANDOMKEY", "SCAN 0"));

        await ResumeAsync(adding);

        Assert.Equal(expected, await RunAsync(_target, reads));
        Assert.Equal([":1", "$5 stays"], await RunAsync(_source, "DBSIZE", "GET b"));
        Assert.Equal(Moved, await _source.Primary.ExecuteAsync("GET a"));
        (await _source.RunToolAsync("shard remove shard2")).AssertSuccess();
        Assert.Equal(expected, await RunAsync(_source, reads));
        Assert.Equal([":0"], await RunAsync(_target, "DBSIZE"));
        Assert.DoesNotContain("\"name\":\"shard2\"", $"{await _source.Primary.GetJsonAsync("/shards")}");
    }

    [Fact]
    public async Task A_new_shard_gets_the_users_and_settings_but_keeps_its_functions_and_publishes_no_events()
    {
        const string Load =
            "FUNCTION LOAD REPLACE \"#!lua name=lib\nredis.register_function('f', function() return N end)\"";
        await RunAsync(
            _source,
            "ACL SETUSER shop on >pw ~* +@all",
            "CONFIG SET notify-keyspace-events KEAn",
            Load.Replace("N end", "1 end"),
            "RPUSH a 1");
        var adding = await AddUntilAsync(response => response.Rows is not null);
        Assert.Equal(":1", (await RunAsync(_target, "AUTH shop pw", "FCALL f 0", Load.Replace("N end", "2 end")))[1]);
        using var here = await _source.Primary.ConnectRedisAsync();
        using var there = await _target.Primary.ConnectRedisAsync();
        await Task.WhenAll(here.ExecuteAsync("PSUBSCRIBE __keyspace*"), there.ExecuteAsync("PSUBSCRIBE __keyspace*"));

        await ResumeAsync(adding);

        Assert.Equal(":2", (await RunAsync(_target, "FCALL f 0", "SET {a}first v"))[0]);
        await RunAsync(_source, "SET {b}first v");
        Assert.Contains("{a}first", await there.ReadReplyAsync());
        Assert.Contains("{b}first", await here.ReadReplyAsync());
    }

    [Fact]
    public async Task Waiting_clients_are_sent_on_and_a_watching_transaction_aborts()
    {
        using var blocked = await ConnectAsync();
        using var subscriber = await ConnectAsync("SSUBSCRIBE a", "SSUBSCRIBE b");
        using RedisClient caching = await ConnectAsync("HELLO 3", "CLIENT TRACKING ON", "GET a");
        using RedisClient watching = await ConnectAsync("WATCH a"), reading = await ConnectAsync("WATCH a");
        using RedisClient queued = await ConnectAsync("MULTI", "EVAL \"return redis.pcall('incr', KEYS[1])\" 1 a");
        using var publishing = await ConnectAsync("MULTI", "SPUBLISH a message");
        await blocked.SendPipelineAsync("BLPOP a 0");
        await _source.WaitForAsync("INFO clients", "blocked_clients:1");

        (await AddAsync()).AssertSuccess();

        Assert.Equal(Moved, await blocked.ReadReplyAsync());
        Assert.Equal("*3 $12 sunsubscribe $1 a :1", await subscriber.ReadReplyAsync());
        Assert.Contains("invalidate", await caching.ReadReplyAsync());
        Assert.Equal(["+OK", "+QUEUED", "*-1"], await watching.ExecutePipelineAsync("MULTI", "INCR a", "EXEC"));
        Assert.StartsWith("-EXECABORT", await reading.ExecuteAsync("GET a"));
        Assert.Equal(Moved, await reading.ExecuteAsync("WATCH a"));
        Assert.Equal("*1 :1", (await reading.ExecutePipelineAsync("MULTI", "INCR b", "EXEC"))[^1]);
        Assert.Equal(Moved, await queued.ExecuteAsync("EXEC"));
        Assert.Equal(Moved, await publishing.ExecuteAsync("EXEC"));
    }

    [Fact]
    public async Task StackExchange_Redis_keeps_its_lock_and_takes_no_redirected_condition_for_false()
    {
        // Without the channel, neither client learns of the move before it is redirected.
        var options = $"{_source.RedisAddress},configChannel=,syncTimeout=60000";
        await using var first = await ConnectionMultiplexer.ConnectAsync(options);
        await using var second = await ConnectionMultiplexer.ConnectAsync(options);
        Assert.True(await first.GetDatabase().LockTakeAsync("a", "holder", TimeSpan.FromHours(1)));

        (await AddAsync()).AssertSuccess();

        Assert.True(await first.GetDatabase().LockExtendAsync("a", "holder", TimeSpan.FromHours(2)));
        Assert.StartsWith("EXECABORT", (await Assert.ThrowsAsync<RedisServerException>(IncrementAsync)).Message);
        Assert.True(await Eventually.SucceedsAsync(IncrementAsync));

        Task<bool> IncrementAsync()
        {
            var transaction = second.GetDatabase().CreateTransaction();
            transaction.AddCondition(Condition.StringEqual("a", "holder"));
            _ = transaction.StringIncrementAsync("{a}count");
            return transaction.ExecuteAsync();
        }
    }

    [Fact]
    public async Task An_HTTP_write_is_not_repeated_on_the_new_owner_whose_ETags_differ()
    {
        using var first = await PostAsync(_source);
        await RunAsync(_source, "SET a later");
        (await AddAsync()).AssertSuccess();
        await _target.RestartAsync(_source, _target);

        using var repeated = await PostAsync(_target);

        Assert.Equal(HttpStatusCode.OK, repeated.StatusCode);
        Assert.Equal(["$5 later"], await RunAsync(_target, "GET a"));
        Assert.EndsWith("@shard1\"", first.Headers.ETag!.Tag);
        Assert.EndsWith("@shard2\"", repeated.Headers.ETag!.Tag);
        using var current = await _target.Primary.Client.GetAsync("/keys/a");
        Assert.NotEqual(current.Headers.ETag, repeated.Headers.ETag);

        static async Task<HttpResponseMessage> PostAsync(TestShard shard)
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, "/keys");
            request.Content = JsonContent.Create(new { key = "a", value = "first" });
            request.Headers.Add("Idempotency-Key", "once");
            return await shard.Primary.Client.SendAsync(request);
        }
    }

    [Fact]
    public async Task A_canceled_move_leaves_nothing_on_the_target()
    {
        await RunAsync(_source, "RPUSH a 1");
        Assert.Matches(
            @"shard1 +shard2 +8192-16383", (await _source.RunToolAsync($"shard add {_target.Url} --dry-run")).Output);
        var adding = await AddUntilAsync(response => response.Index > 0);
        await _target.WaitForAsync("INFO keyspace", "keys=1");

        (await _source.RunToolAsync("shard cancel")).AssertSuccess();
        _resumed.SetResult();

        Assert.Contains("An operator has canceled it.", (await adding).Error);
        await _target.WaitForAsync("DBSIZE", ":0");
        Assert.Equal([":2"], await RunAsync(_source, "RPUSH a 2"));
        (await _source.RunToolAsync("shard rebalance")).AssertSuccess();
        Assert.Equal([":3"], await RunAsync(_target, "RPUSH a 3"));
    }

    [Fact]
    public async Task After_the_handover_the_target_holds_the_requests_and_the_move_cannot_be_canceled()
    {
        await RunAsync(_source, "SET a 1");
        var adding = await AddUntilAsync(response => response.IsHandedOver);

        Assert.Equal(Moved, await _source.Primary.ExecuteAsync("INCR a"));
        (await _source.RunToolAsync("shard cancel")).AssertError(1, "cannot go back");
        var held = _target.Primary.ExecuteAsync("INCR a");
        await _target.WaitForAsync("INFO clients", "blocked_clients:1");
        await ResumeAsync(adding);

        Assert.Equal(":2", await held);
    }

    [Theory]
    [InlineData(true, ":0")]
    [InlineData(false, ":1")]
    public async Task A_flush_during_the_copy_deletes_what_its_shard_owns(bool isOnSource, string length)
    {
        await RunAsync(_source, "RPUSH a 1");
        var adding = await AddUntilAsync(response => response.Index > 0);
        await _target.WaitForAsync("INFO keyspace", "keys=1");

        await RunAsync(isOnSource ? _source : _target, "FLUSHALL");
        await ResumeAsync(adding);

        Assert.Equal([length], await RunAsync(_target, "LLEN a"));
    }

    [Fact]
    public async Task A_target_without_room_for_the_slots_refuses_before_anything_is_copied()
    {
        await RunAsync(_source, "SETRANGE a 3000000 x", "SETRANGE b 3000000 x");
        await RunAsync(_target, "CONFIG SET maxmemory 2mb");
        _stopsAt = response => response.Rows is not null;

        Assert.Matches(@"shard2 has no room: the slots have 30\d{5} bytes.* Raise maxmemory", (await AddAsync()).Error);

        Assert.False(_stopped.Task.IsCompleted);
        await RunAsync(_target, "CONFIG SET maxmemory 4mb");
        await ResumeAsync(AddAsync());
    }

    [Theory]
    [InlineData(false, false, "$1 1")]
    [InlineData(false, true, "$1 2")]
    [InlineData(true, false, "$1 1")]
    [InlineData(true, true, "$1 2")]
    public async Task Snapshots_from_the_middle_of_a_move_give_a_key_one_owner(
        bool isHandedOver, bool isTargetLate, string value)
    {
        await using TestShard source = new("shard1"), target = new("shard2");
        await RunAsync(_source, "SET a 1");
        var adding = await AddUntilAsync(response => isHandedOver ? response.IsHandedOver : response.Index > 0);
        await CopyAsync(_source, source);
        await (isTargetLate ? Task.CompletedTask : CopyAsync(_target, target));
        await ResumeAsync(adding);
        await RunAsync(_target, "SET a 2");
        await (isTargetLate ? CopyAsync(_target, target) : Task.CompletedTask);

        await source.StartAsync(source, target);
        Assert.StartsWith("-CLUSTERDOWN shard1 is new or restored", await source.Primary.ExecuteAsync("GET a"));
        await target.StartAsync(source, target);

        var (owner, other) = isHandedOver || isTargetLate ? (target, source) : (source, target);
        await owner.WaitForAsync("GET a", value);
        await other.WaitForAsync("GET a", $"-MOVED 15495 {owner.RedisAddress}");
        await other.WaitForAsync("DBSIZE", ":0");
    }

    [Fact]
    public async Task Once_the_source_has_deleted_the_keys_the_backups_of_the_target_have_them()
    {
        await using TestShard source = new("shard1"), target = new("shard2");
        _source.Nodes.Settings["BACKUP_URL"] = BackupUrl;
        _target.Nodes.Settings["BACKUP_URL"] = BackupUrl;
        await Task.WhenAll(_source.RestartAsync(_source), _target.RestartAsync(_source, _target));
        await RunAsync(_source, "RPUSH a 1");
        await _source.RunToolAsync("backup create");
        var index = (await _source.Primary.GetStatusAsync()).GetInt64("commit_index");
        (await AddAsync()).AssertSuccess();
        var data = Path.Combine(_folder.Path, "restored");

        (await KvStoreCli.RunAsync("backup", "restore", "--url", BackupUrl, "--data", data)).AssertSuccess();

        Directory.Move(Path.Combine(data, "shard1"), source.Nodes.GetDataDirectory("leader"));
        Directory.Move(Path.Combine(data, "shard2"), target.Nodes.GetDataDirectory("leader"));
        await TestShard.StartAllAsync(source, target);
        Assert.Equal([":1"], await RunAsync(target, "LLEN a"));

        await RunAsync(_target, "DEL a");
        (await _source.RunToolAsync($"backup restore-keys --url {BackupUrl}/shard1 --index {index} --match a"))
            .AssertSuccess();
        Assert.Equal([":1"], await RunAsync(_target, "LLEN a"));
    }

    [Fact]
    public async Task A_restored_target_keeps_its_copy_if_the_restored_source_has_none()
    {
        await using TestShard source = new("shard1"), target = new("shard2");
        await RunAsync(_source, "SET a 1");
        var adding = await AddUntilAsync(response => response.IsHandedOver);
        await CopyAsync(_target, target);
        await ResumeAsync(adding);
        await CopyAsync(_source, source);

        await TestShard.StartAllAsync(source, target);

        Assert.Equal(["$1 1"], await RunAsync(target, "GET a"));
    }

    [Fact]
    public async Task A_shard_that_is_restored_to_before_another_was_added_gives_way_to_it()
    {
        await using var restored = new TestShard("shard1");
        await CopyAsync(_source, restored);
        (await AddAsync()).AssertSuccess();
        await TestShard.StartAllAsync(restored);

        await _target.RestartAsync(restored, _target);

        await restored.WaitForAsync("GET a", "-CLUSTERDOWN");
        await restored.RestartAsync(restored, _target);
        await restored.WaitForAsync("GET a", Moved);
    }

    [Fact]
    public async Task A_shard_has_the_users_of_the_cluster_whenever_it_joins()
    {
        await RunAsync(_source, "ACL SETUSER old");
        await RunAsync(_target, "ACL SETUSER intruder");
        (await AddAsync()).AssertSuccess();
        Assert.Equal(await RunAsync(_source, "ACL USERS"), await RunAsync(_target, "ACL USERS"));
        (await _source.RunToolAsync("shard remove shard2")).AssertSuccess();
        await RunAsync(_source, "ACL DELUSER old", "ACL SETUSER new");

        (await AddAsync()).AssertSuccess();

        Assert.Equal(await RunAsync(_source, "ACL USERS"), await RunAsync(_target, "ACL USERS"));
    }

    [Fact]
    public async Task A_shard_that_dies_during_its_first_copy_can_be_removed()
    {
        await _source.Nodes.Leader.ExecuteAsync("SET a 1");
        _stopsAt = response => response.Index > 0;
        using var http = new HttpClient();
        var client = new ShardClient(new NodeClient(http) { Credentials = new("Bearer", TestShard.Secret) });
        await client.AddShardAsync(_source.Primary.Address, _target.Entry, default);
        await client.StartMoveAsync(_source.Primary.Address, "shard2", "15495", default);
        await _stopped.Task.WaitAsync(Eventually.Deadline);
        await _target.Primary.DisposeAsync();

        (await _source.RunToolAsync("shard remove shard2").WaitAsync(Eventually.Deadline)).AssertSuccess();

        Assert.Equal([":2"], await RunAsync(_source, "INCR a"));
    }

    [Fact]
    public async Task A_copy_is_throttled_only_while_there_are_clients()
    {
        await RunAsync(_source, $"RPUSH a {string.Join(' ', new int[20_000])}");
        var adding = await AddUntilAsync(response => response is { SnapshotId: not 0, IsThrottled: false });
        var wasThrottled = false;
        _stopsAt = response => wasThrottled |= response.IsThrottled;

        while (!adding.IsCompleted)
        {
            await _source.Primary.ExecuteAsync("GET b");
            _resumed.TrySetResult();
        }

        Assert.True(wasThrottled);
        Assert.Equal([":20000"], await RunAsync(_target, "LLEN a"));
    }

    [Fact]
    public async Task A_command_without_keys_does_not_end_the_watch_on_a_moved_key()
    {
        using var client = await ConnectAsync("WATCH a");
        (await AddAsync()).AssertSuccess();

        var replies = await client.ExecutePipelineAsync("GET a", "MULTI", "ECHO x", "INCR a", "EXEC");

        Assert.Equal(["+OK", "+QUEUED", "+QUEUED", "*-1"], replies[1..]);
    }

    [Fact]
    public async Task The_source_does_not_hand_over_with_a_flush_in_the_backlog()
    {
        var index = 0L;
        var adding = await AddUntilAsync(response => (index = response.Index) > 0);
        await RunAsync(_source, [.. Enumerable.Repeat($"SET b {new string('x', 50_000)}", 100), "FLUSHALL"]);
        var services = _source.Nodes.Leader.Services;
        var move = services.GetRequiredService<ShardRouter>().Map!.Move!;

        var response = await services.GetRequiredService<SlotMover>().Exporter.HandlePullAsync(
            move with { Phase = MovePhase.TakingOver, SourceIndex = index }, new() { IsFallingBehind = true });

        Assert.Equal((ShardResponse.Types.Outcome.Lost, false), (response.Status, response.IsHandedOver));
        await ResumeAsync(adding);
    }

    [Fact]
    public async Task A_third_shard_redirects_to_the_target_of_a_handover()
    {
        await using var third = new TestShard("shard3");
        await third.StartAsync(_source, _target, third);
        _stopsAt = response => response.IsHandedOver;
        var adding = _source.RunToolAsync($"shard add {_target.Url} {third.Url}");
        await Task.WhenAny(adding, _stopped.Task);
        var slots = _source.Nodes.Leader.Services.GetRequiredService<ShardRouter>().Map!.Move!.Slots;
        var key = "acd".First(key => slots.Contains(HashSlot.Of([(byte)key])));

        await third.WaitForAsync($"GET {key}", _target.RedisAddress);

        await ResumeAsync(adding);
    }

    [Fact]
    public async Task No_change_is_copied_from_before_a_flush_that_hides_half_of_it()
    {
        await RunAsync(_source, "SET b 1", "SELECT 1", "RPUSH a 1", "SET b 1");
        var adding = await AddUntilAsync(response => response.Index > 0);
        var filler = Enumerable.Repeat($"SET b {new string('x', 50_000)}", 100);
        await RunAsync(_source, ["SELECT 1", "MOVE a 0", .. filler, "FLUSHDB"]);
        var next = new TaskCompletionSource<ShardResponse>(TaskCreationOptions.RunContinuationsAsynchronously);
        _stopsAt = next.TrySetResult;
        _resumed.SetResult();

        Assert.Equal(ShardResponse.Types.Outcome.Lost, (await next.Task).Status);
        (await adding).AssertSuccess();
        Assert.Equal([":1"], await RunAsync(_target, "LLEN a"));
    }

    [Fact]
    public async Task A_copy_that_starts_over_after_the_handover_may_exceed_maxmemory()
    {
        await RunAsync(_source, "SETRANGE a 2999999 x");
        ShardResponse? last = null;
        var adding = await AddUntilAsync(response => (last = response).IsHandedOver);
        await RunAsync(_target, "CONFIG SET maxmemory 1mb");

        last!.Status = ShardResponse.Types.Outcome.Lost;
        _resumed.SetResult();

        await _target.WaitForAsync("STRLEN a", ":3000000");
        (await adding).AssertSuccess();
    }

    private static async Task<string[]> RunAsync(TestShard shard, params string[] commands)
    {
        using var client = await shard.Primary.ConnectRedisAsync();
        var replies = await client.ExecutePipelineAsync(commands);
        Assert.DoesNotContain(replies, reply => reply.StartsWith('-'));
        return replies;
    }

    private async Task CopyAsync(TestShard from, TestShard to)
    {
        var file = Path.Combine(_folder.Path, from.Name);
        Assert.Equal(0, (await from.RunToolAsync($"snapshot save {file}")).ExitCode);
        var dataDirectory = to.Nodes.GetDataDirectory("leader");
        Assert.Equal(0, (await KvStoreCli.RunAsync("snapshot", "restore", file, "--data", dataDirectory)).ExitCode);
    }

    private async Task<RedisClient> ConnectAsync(params string[] commands)
    {
        var client = await _source.Primary.ConnectRedisAsync();
        await client.ExecutePipelineAsync(["PING", .. commands]);
        return client;
    }

    private Task<CliResult> AddAsync() =>
        _source.RunToolAsync($"shard add {_target.Url}").WaitAsync(Eventually.Deadline);

    // Returns the running tool once the target has got a certain response, and has yet to act on it.
    private async Task<Task<CliResult>> AddUntilAsync(Func<ShardResponse, bool> stopsAt)
    {
        _stopsAt = stopsAt;
        var adding = AddAsync();
        if (await Task.WhenAny(adding, _stopped.Task) == adding)
        {
            Assert.Fail($"The tool has ended: {await adding}");
        }

        return adding;
    }

    private async Task ResumeAsync(Task<CliResult> adding)
    {
        _resumed.SetResult();
        (await adding).AssertSuccess();
    }

    private void InterceptResponses(IServiceCollection services)
    {
        var create = services.Single(service => service.ServiceType == typeof(MoveContext)).ImplementationFactory!;
        services.AddSingleton(provider =>
        {
            var context = (MoveContext)create(provider);
            return context with { Send = SendAsync };

            async Task<ShardResponse> SendAsync(ShardRequest request, CancellationToken cancellationToken)
            {
                var response = await context.Send(request, cancellationToken);
                await (_stopsAt(response) && _stopped.TrySetResult() ? _resumed.Task : Task.CompletedTask)
                    .WaitAsync(cancellationToken);
                return response;
            }
        });
    }
}
