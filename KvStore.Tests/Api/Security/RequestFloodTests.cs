using System.Collections.Concurrent;
using System.Net;
using System.Runtime.ExceptionServices;
using KvStore.Resp;
using KvStore.Transport;
using Microsoft.Extensions.DependencyInjection;
using static KvStore.Tests.Api.AdmissionScenario;

namespace KvStore.Tests.Api;

/// <summary>What a client can cost a node with requests that are rejected.</summary>
[Trait(Speed.Trait, Speed.Medium)]
[Trait(Needs.Trait, Needs.Certificates)]
public sealed class RequestFloodTests
{
    private const int MaxRequestsBeforeLogin = 256;
    private const string TooManyRequests =
        "-NOAUTH Too many requests without a login. Connect again, and send AUTH first.";

    [Theory]
    [InlineData("node")]
    [InlineData("proxy")]
    public async Task A_client_is_disconnected_after_too_many_requests_without_a_login(string kind)
    {
        await using var test = await StartAsync(kind);
        var flooding = await test.ConnectAsync();
        var late = await test.ConnectAsync();
        var unknown = Enumerable.Repeat("x", MaxRequestsBeforeLogin).ToArray();

        var floodReplies = await flooding.ExecutePipelineAsync([.. unknown, "x"]);
        var lateReplies = await late.ExecutePipelineAsync([.. unknown[1..], $"AUTH {Password}", .. unknown, "PING"]);

        Assert.All(floodReplies[..^1], reply => Assert.Equal("-ERR unknown command 'x'", reply));
        Assert.Equal(TooManyRequests, floodReplies[^1]);
        await WaitUntilClosedAsync(flooding);
        Assert.Equal("+PONG", lateReplies[^1]);
    }

    [Theory]
    [InlineData("node")]
    [InlineData("proxy")]
    public async Task A_client_is_disconnected_after_too_many_bytes_without_a_login(string kind)
    {
        await using var test = await StartAsync(kind);
        var client = await test.ConnectAsync();
        var request = $"ECHO {new string('a', 16_000)}";
        for (var i = 0; i < 4; i++)
        {
            Assert.Matches("^-NOAUTH Authentication", await client.ExecuteAsync(request));
        }

        Assert.Equal(TooManyRequests, await client.ExecuteAsync($"ECHO {new string('a', 1_500)}"));
        await WaitUntilClosedAsync(client);
    }

    [Theory]
    [InlineData("node", "\n")]
    [InlineData("node", "*0\r\n")]
    [InlineData("proxy", "\n")]
    public async Task Empty_requests_count_toward_the_bytes_without_a_login(string kind, string empty)
    {
        await using var test = await StartAsync(kind);
        var client = await test.ConnectAsync();
        const int FirstBytes = 60 << 10;
        var remainingBytes = Admission.MaxRedisBytesBeforeLogin - FirstBytes - RedisClient.Encode("PING").Length;

        await client.SendAsync(Repeat(FirstBytes / empty.Length));
        Assert.Equal("-NOAUTH Authentication required.", await client.ExecuteAsync("PING"));
        await client.SendAsync(Repeat((remainingBytes / empty.Length) + 1));

        Assert.Equal(TooManyRequests, await client.ReadReplyAsync());
        await WaitUntilClosedAsync(client);

        byte[] Repeat(int count) => Encoding.ASCII.GetBytes(string.Concat(Enumerable.Repeat(empty, count)));
    }

    [Theory]
    [InlineData("node")]
    [InlineData("proxy")]
    public async Task An_HTTP_connection_is_closed_after_too_many_rejections_without_a_login(string kind)
    {
        await using var test = await StartAsync(kind);
        using var client = new HttpClient { BaseAddress = test.Server.Address };

        for (var count = 1; count <= MaxRequestsBeforeLogin; count++)
        {
            using var probe = await client.GetAsync("/alive", TestRun.Token);
            using var rejection = await client.GetAsync("/keys/a", TestRun.Token);

            Assert.Equal(HttpStatusCode.Unauthorized, rejection.StatusCode);
            Assert.Equal(count == MaxRequestsBeforeLogin, rejection.Headers.ConnectionClose == true);
        }
    }

    [LinuxFact("socket threads")]
    public async Task A_request_is_rejected_without_an_exception()
    {
        await using var test = await StartAsync("node");
        var admin = await test.LogInAsync();
        await admin.ExecuteAsync("ACL SETUSER shop on >secret ~shop:* &* +get +multi +discard +subscribe");
        var client = await test.ConnectAsync();
        var pollers = test.Server.Services.GetRequiredService<SocketThreads>().Pollers;
        Assert.NotEmpty(pollers);
        ConcurrentQueue<string> thrown = [];
        (string Request, string Reply)[] rows =
        [
            ("x", "-ERR unknown command"),
            ("GET", "-ERR wrong number"),
            ("GET a", "-NOAUTH"),
            ("HELLO x", "-ERR Protocol version"),
            ("HELLO 4", "-NOPROTO"),
            ("HELLO 3", "-NOAUTH"),
            ("HELLO 3 x", "-ERR Syntax error"),
            ("HELLO 3 SETNAME \"a b\"", "-ERR Client names"),
            ("HELLO 3 AUTH shop guess", "-WRONGPASS"),
            ("AUTH a b c", "-ERR syntax error"),
            ("AUTH guess", "-WRONGPASS"),
            ("AUTH shop secret", "+OK"),
            ("GET a", "-NOPERM"),
            ("DEL shop:a", "-NOPERM"),
            ("MULTI", "+OK"),
            ("x", "-ERR unknown command"),
            ("GET", "-ERR wrong number"),
            ("GET a", "-NOPERM"),
            ("AUTH a", "-ERR Command not allowed"),
            ("DISCARD", "+OK"),
            ("SUBSCRIBE news", "*3"),
            ("GET shop:a", "-ERR Can't execute"),
        ];

        AppDomain.CurrentDomain.FirstChanceException += OnThrown;
        try
        {
            foreach (var (request, reply) in rows)
            {
                Assert.StartsWith(reply, await client.ExecuteAsync(request), StringComparison.Ordinal);
            }
        }
        finally
        {
            AppDomain.CurrentDomain.FirstChanceException -= OnThrown;
        }

        Assert.Empty(thrown);

        // Other tests run in this process too, but not on this node's threads.
        void OnThrown(object? sender, FirstChanceExceptionEventArgs e)
        {
            if (e.Exception is CommandException && pollers.Contains(Poller.Current))
            {
                thrown.Enqueue(e.Exception.Message);
            }
        }
    }

    [Theory]
    [InlineData($"HELLO 3 AUTH default {Password} bogus", "-ERR Syntax error in HELLO option 'bogus'")]
    [InlineData($"HELLO 3 AUTH default {Password} SETNAME \"a b\"", "-ERR Client names cannot contain")]
    [InlineData("HELLO 3 SETNAME ada AUTH default guess", "-WRONGPASS")]
    public async Task A_HELLO_that_fails_has_no_effect(string request, string error)
    {
        await using var test = await StartAsync("node");
        var client = await test.ConnectAsync();

        var replies = await client.ExecutePipelineAsync(request, "PING", $"AUTH {Password}", "CLIENT GETNAME");

        Assert.StartsWith(error, replies[0], StringComparison.Ordinal);
        Assert.Equal(["-NOAUTH Authentication required.", "+OK", "$-1"], replies[1..]);
    }
}
