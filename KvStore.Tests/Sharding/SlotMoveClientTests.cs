using System.Collections.Concurrent;
using System.Net;
using System.Net.Http.Json;
using KvStore.Node.Sharding;
using KvStore.Storage;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace KvStore.Tests.Sharding;

[Trait(Speed.Trait, Speed.Medium)]
public sealed class SlotMoveClientTests : SlotMoveTestBase
{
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
        await Source.WaitForAsync("INFO clients", "blocked_clients:1");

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
        var options = $"{Source.RedisAddress},configChannel=,syncTimeout=60000";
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
        using var first = await PostAsync(Source);
        await RunAsync(Source, "SET a later");
        (await AddAsync()).AssertSuccess();
        await Target.RestartAsync(Source, Target);

        using var repeated = await PostAsync(Target);

        Assert.Equal(HttpStatusCode.OK, repeated.StatusCode);
        Assert.Equal(["$5 later"], await RunAsync(Target, "GET a"));
        Assert.EndsWith("@shard1\"", first.Headers.ETag!.Tag);
        Assert.EndsWith("@shard2\"", repeated.Headers.ETag!.Tag);
        using var current = await Target.Primary.Client.GetAsync("/keys/a", TestRun.Token);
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
    public async Task After_the_handover_the_target_holds_the_requests_and_the_move_cannot_be_canceled()
    {
        await RunAsync(Source, "SET a 1");
        var adding = await AddUntilAsync(response => response.IsHandedOver);

        Assert.Equal(Moved, await Source.Primary.ExecuteAsync("INCR a"));
        (await Source.RunToolAsync("shard cancel", TestRun.Token)).AssertError(1, "cannot go back");
        var held = Target.Primary.ExecuteAsync("INCR a");
        await Target.WaitForAsync("INFO clients", "blocked_clients:1");
        await ResumeAsync(adding);

        Assert.Equal(":2", await held);
    }

    [Fact]
    public async Task A_copy_is_throttled_only_while_clients_keep_a_shard_busy()
    {
        await RunAsync(Source, $"RPUSH a {string.Join(' ', Enumerable.Repeat(new string('x', 1_000), 3_000))}");
        var adding = await AddUntilAsync(response => response is { SnapshotId: not 0, IsThrottled: false });
        var throttled = new List<bool>();
        StopsAt = response =>
        {
            throttled.Add(response.IsThrottled);
            SetLoad(SourcePacer, writesPerSecond: 10);
            return false;
        };

        SetLoad(SourcePacer, writesPerSecond: 200);
        await ResumeAsync(adding);

        Assert.Equal([true, false], throttled[..2]);
        Assert.Equal([":3000"], await RunAsync(Target, "LLEN a"));
    }

    [Fact]
    public async Task A_busy_target_throttles_the_copy_too()
    {
        await RunAsync(Source, $"RPUSH a {string.Join(' ', Enumerable.Repeat(new string('x', 1_000), 3_000))}");
        SetLoad(TargetPacer, writesPerSecond: 200);

        var adding = await AddUntilAsync(response => response is { SnapshotId: not 0, IsThrottled: true });
        await ResumeAsync(adding);

        Assert.Equal([":3000"], await RunAsync(Target, "LLEN a"));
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
    public async Task A_third_shard_redirects_to_the_target_of_a_handover()
    {
        await using var third = new TestShard("shard3");
        await third.StartAsync(Source, Target, third);
        StopsAt = response => response.IsHandedOver;
        var adding = Source.RunToolAsync($"shard add {Target.Url} {third.Url}", TestRun.Token);
        await Task.WhenAny(adding, Stopped.Task);
        var slots = Source.Nodes.Leader.Services.GetRequiredService<ShardRouter>().Map!.Move!.Slots;
        var key = "acd".First(key => slots.Contains(HashSlot.Of([(byte)key])));

        await third.WaitForAsync($"GET {key}", Target.RedisAddress);

        await ResumeAsync(adding);
    }

    [Fact]
    public async Task A_third_shard_redirects_to_the_source_again_if_the_copy_starts_over()
    {
        await using var third = new TestShard("shard3");
        await third.StartAsync(Source, Target, third);
        StopsAt = response => response is { SnapshotId: 0, Rows: not null };
        var adding = Source.RunToolAsync($"shard add {Target.Url} {third.Url}", TestRun.Token);
        await Task.WhenAny(adding, Stopped.Task);
        await RunAsync(Source, "FLUSHALL");
        var announced = new ConcurrentQueue<MovePhase?>();
        OnSending = request =>
        {
            if (request is { Receiver: "shard3", Type: ShardRequest.Types.Kind.Exchange })
            {
                announced.Enqueue(SlotMap.Parse(request.Map.Span).Move?.Phase);
            }
        };

        await ResumeAsync(adding);

        Assert.Equal([MovePhase.TakingOver, MovePhase.Importing, MovePhase.TakingOver], announced.Take(3));
    }

    [Fact]
    public async Task Adding_the_address_of_another_kind_of_server_fails_instead_of_waiting_for_it()
    {
        var builder = WebApplication.CreateEmptyBuilder(new());
        builder.WebHost.UseKestrelCore().UseUrls("http://127.0.0.1:0");
        await using var website = builder.Build();
        website.Run(context => context.Response.WriteAsync("<html></html>"));
        await website.StartAsync(TestRun.Token);

        foreach (var address in new[] { new Uri(website.Urls.Single()).Authority, Target.RedisAddress })
        {
            var result = await Source.RunToolAsync($"shard add http://{address}", TestRun.Token)
                .WaitAsync(Eventually.Deadline, TestRun.Token);

            result.AssertError(1, address);
            Assert.DoesNotContain("Waiting", result.Error, StringComparison.Ordinal);
        }
    }

    private async Task<RedisClient> ConnectAsync(params string[] commands)
    {
        var client = await Source.Primary.ConnectRedisAsync();
        await client.ExecutePipelineAsync(["PING", .. commands]);
        return client;
    }
}
