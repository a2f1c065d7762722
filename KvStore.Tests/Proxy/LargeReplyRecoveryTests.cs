using System.Net;
using System.Net.Sockets;
using KvStore.Node.ExactlyOnce;

namespace KvStore.Tests.Proxy;

/// <summary>Replies that are too large for an ordinary receipt also survive the loss of the leader.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class LargeReplyRecoveryTests
{
    // No receipt has these replies, so the write behind them waits until the proxy does.
    [Theory]
    [InlineData("GET large", "^\\$131073 ")]
    [InlineData("GET half;GET half;GET half;GET half;GET half", "^\\$65537 ")]
    [InlineData("ACL GENPASS", "^\\$64 ")]
    [InlineData("SLOWLOG GET", "^\\*")]
    [InlineData("ACL SETUSER bob hunter2", "^-ERR")]
    [InlineData("HELLO 2 hunter2", "^-ERR")]
    public async Task A_write_does_not_overtake_a_reply_that_is_not_logged(string requests, string pattern)
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync(
            $"SETRANGE large {ReceiptWriter.MaxReplyBytes} x", $"SETRANGE half {ReceiptWriter.MaxReplyBytes / 2} x");

        test.SilenceLeader();
        await client.SendPipelineAsync(["INCR n", .. requests.Split(';'), "DEL large half", "INCR n"]);
        await test.WaitForReplyAsync("EXISTS n", ":1");
        await Eventually.IsTrueAsync("the leader to have all requests", async () =>
            (await test.Cluster.Leader.ExecuteAsync("INFO commandstats")).Contains("cmdstat_incr:calls=2"));
        await test.CrashLeaderAsync();

        var replies = await client.ReadRepliesAsync(requests.Split(';').Length + 3);
        Assert.All(replies[1..^2], reply => Assert.Matches(pattern, reply));
        Assert.Equal([":1", ":2", ":2"], [replies[0], .. replies[^2..]]);
    }

    [Fact]
    public async Task A_write_behind_a_large_reply_goes_on_if_the_client_does_not_read()
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync("SETRANGE large 1000000 x");

        await client.SendPipelineAsync([.. Enumerable.Repeat("GET large", 30), "INCR n"]);

        await test.WaitForReplyAsync("GET n", "$1 1");
        Assert.Equal(":1", (await client.ReadRepliesAsync(31))[^1]);
    }

    [Theory]
    [InlineData(Loss.Crash, 150_000)]
    [InlineData(Loss.BrokenLink, 1 << 20)]
    [InlineData(Loss.Crash, 5 << 20)]
    [InlineData(Loss.Silence, 3 << 20)]
    public async Task What_a_write_has_removed_reaches_its_client_at_any_size(Loss loss, int bytes)
    {
        await using var test = await RelayScenario.StartAsync();
        var value = new Random(1).GetHexString(bytes);
        var entries = value.Chunk(bytes / 100).Select((chunk, i) => $"XADD s {i + 1} f {new string(chunk)}").ToArray();
        var taker = await test.ConnectAsync($"SET k {value}", $"HSET h f {value}");
        await taker.ExecutePipelineAsync([.. entries, "XGROUP CREATE s g 0"]);
        var stream = await taker.ExecuteAsync("XREAD STREAMS s 0");
        var worker = await test.ConnectAsync("PING");
        await worker.SendPipelineAsync("BRPOP jobs 0");
        await test.WaitForBlockedClientAsync();

        test.SilenceLeader();
        await taker.SendPipelineAsync(
            "GETDEL k", "HGETDEL h FIELDS 1 f", "XREADGROUP GROUP g c STREAMS s >", "SET done 1");
        var direct = await test.ConnectToNodeAsync("leader");
        await direct.ExecuteAsync($"LPUSH jobs {value}");
        await test.WaitForReplyAsync("EXISTS jobs", ":0");
        await test.WaitForReplyAsync("EXISTS done", ":1");
        await test.LoseLeaderAsync(loss);

        string[] expected = [$"${bytes} {value}", $"*1 ${bytes} {value}", stream, "+OK"];
        Assert.True((await taker.ReadRepliesAsync(4)).SequenceEqual(expected));
        Assert.True(await worker.ReadReplyAsync() == $"*2 $4 jobs ${bytes} {value}");
        Assert.Equal(":0", await taker.ExecuteAsync("EXISTS k h jobs"));
    }

    [Fact]
    public async Task The_large_reply_of_a_write_without_rows_is_recovered()
    {
        await using var test = await RelayScenario.StartAsync();
        var value = new Random(1).GetHexString(3 << 20);
        var client = await test.ConnectAsync($"SET k {value}", "MULTI", "GET k", "FLUSHALL");

        test.SilenceLeader();
        await client.SendPipelineAsync("EXEC");
        await test.WaitForReplyAsync("DBSIZE", ":0");
        await test.CrashLeaderAsync();

        Assert.True(await client.ReadReplyAsync() == $"*2 ${value.Length} {value} +OK");
    }

    [Fact]
    public async Task Many_blocked_workers_need_no_room_for_a_large_job_that_only_one_gets()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 1, Settings = { ["CLIENT_MEMORY_MB"] = "32" } });
        await using var proxy = await cluster.StartProxyAsync(new() { ["CLIENT_MEMORY_MB"] = "256" });
        var workers = await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => proxy.ConnectRedisAsync()));
        await Task.WhenAll(workers.Select(worker => worker.SendPipelineAsync("BRPOP jobs 0")));
        await Eventually.IsTrueAsync("the workers to block", async () =>
            (await cluster.Leader.ExecuteAsync("INFO clients")).Contains("blocked_clients:20"));
        var replies = workers.Select(worker => worker.ReadReplyAsync()).ToList();

        await proxy.ExecuteAsync($"LPUSH jobs {new string('x', 3 << 20)}");
        await Task.WhenAny(replies);
        await proxy.ExecuteAsync($"LPUSH jobs {string.Join(' ', Enumerable.Range(1, workers.Length - 1))}");

        Assert.All(await Task.WhenAll(replies), reply => Assert.StartsWith("*2 $4 jobs ", reply));
        Array.ForEach(workers, worker => worker.Dispose());
    }

    [Theory]
    [InlineData("PING", "+PONG\r\n")]
    [InlineData("SUBSCRIBE news", ">3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n")]
    public async Task A_client_that_has_a_part_of_a_reply_gets_the_rest_from_the_next_leader(string setup, string reply)
    {
        await using var test = await RelayScenario.StartAsync();
        var value = new Random(1).GetHexString(24 << 20); // More than the buffers between the leader and the client.
        await (await test.ConnectToNodeAsync("leader")).ExecuteAsync($"SET k {value}");
        using var client = new TcpClient { ReceiveBufferSize = 64 << 10 };
        await client.ConnectAsync(IPAddress.Loopback, test.Proxy.RedisPort, TestRun.Token);
        var expected = Encoding.ASCII.GetBytes($"${value.Length}\r\n{value}\r\n");
        var received = new byte[expected.Length];

        // With tracking, the next leader also has an invalidation to send.
        await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes(
            $"CLIENT REPLY OFF\r\nHELLO 3\r\nCLIENT TRACKING ON\r\nCLIENT REPLY ON\r\n{setup}\r\n"), TestRun.Token);
        await client.GetStream().ReadExactlyAsync(new byte["+OK\r\n".Length + reply.Length], TestRun.Token);
        await client.GetStream().WriteAsync("GETDEL k\r\nEXISTS k\r\n"u8.ToArray(), TestRun.Token);
        await client.GetStream().ReadExactlyAsync(received.AsMemory(0, 1), TestRun.Token);

        await test.CrashLeaderAsync();

        await client.GetStream().ReadExactlyAsync(received.AsMemory(1), TestRun.Token);
        Assert.True(received.AsSpan().SequenceEqual(expected));
        using var rest = new StreamReader(client.GetStream());
        while (await rest.ReadLineAsync(TestRun.Token).AsTask().WaitAsync(Eventually.Deadline, TestRun.Token)
            is var line && line != ":0")
        {
            Assert.NotNull(line); // A part of an invalidation.
        }

        await test.Proxy.WaitForMetricAsync("recoveries.*redis", 1);
    }

    [Theory]
    [InlineData("PING\r\n\r\n\r\n")]
    [InlineData("\r\n\r\n")]
    public async Task A_subscriber_that_has_a_part_of_a_message_gets_nothing_else_in_place_of_the_rest(string sent)
    {
        await using var test = await RelayScenario.StartAsync();
        using var client = new TcpClient { ReceiveBufferSize = 64 << 10 };
        await client.ConnectAsync(IPAddress.Loopback, test.Proxy.RedisPort, TestRun.Token);
        var stream = client.GetStream();
        await stream.WriteAsync(
            "CLIENT REPLY OFF\r\nHELLO 3\r\nCLIENT REPLY ON\r\nSUBSCRIBE news\r\n"u8.ToArray(), TestRun.Token);
        await stream.ReadExactlyAsync(
            new byte["+OK\r\n>3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n".Length], TestRun.Token);
        await (await test.ConnectToNodeAsync("leader")).ExecuteAsync($"PUBLISH news {new string('x', 24 << 20)}");
        await stream.ReadExactlyAsync(new byte[100], TestRun.Token);
        await stream.WriteAsync(Encoding.ASCII.GetBytes(sent), TestRun.Token);

        await test.CrashLeaderAsync();

        using var rest = new MemoryStream();
        await stream.CopyToAsync(rest, TestRun.Token).WaitAsync(Eventually.Deadline, TestRun.Token);
        Assert.False(rest.ToArray().AsSpan().ContainsAnyExcept((byte)'x'));
        await test.Proxy.WaitForMetricAsync("unknown_outcomes.*redis.*partial_reply", 1);
    }
}
