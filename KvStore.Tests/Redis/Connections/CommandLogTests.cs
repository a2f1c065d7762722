using System.Text.RegularExpressions;

namespace KvStore.Tests.Redis;

/// <summary>Valkey's <c>COMMANDLOG</c>.</summary>
public sealed class CommandLogTests(ProxiedCluster cluster) : IClassFixture<ProxiedCluster>
{
    public static TheoryData<string, string> ValkeyTables { get; } = new()
    {
        {
            "the logs of large requests and replies", """
            CONFIG SET commandlog-execution-slower-than -1 commandlog-slow-execution-max-len 7 → +OK
            CONFIG GET slowlog-max-len → *2 $15 slowlog-max-len $1 7
            CONFIG GET commandlog-execution-slower-than → *2 $32 commandlog-execution-slower-than $2 -1
            CONFIG SET commandlog-request-larger-than 200 commandlog-reply-larger-than 200 → +OK
            COMMANDLOG RESET large-request → +OK
            COMMANDLOG RESET LARGE-REPLY → +OK
            COMMANDLOG RESET slow → +OK
            COMMANDLOG GET -1 large-request → *0
            COMMANDLOG LEN large-reply → :0
            COMMANDLOG LEN slow → :0
            COMMANDLOG LEN fast → -ERR type should be one of the following: slow, large-request, large-reply
            COMMANDLOG GET -2 slow → -ERR count should be greater than or equal to -1
            COMMANDLOG GET 1 → -ERR wrong number of arguments for 'commandlog|get' command
            CLIENT CAPA redirect unheard-of → +OK
            CLIENT CAPA → -ERR wrong number of arguments for 'client|capa' command
            """
        },
    };

    [Theory]
    [MemberData(nameof(ValkeyTables))]
    public async Task Replies_match_those_of_Valkey(string subject, string table)
    {
        await using var single =
            await TestCluster.StartAsync(new() { Size = 1, Settings = new() { ["ALLOW_FLUSH"] = "true" } });
        await ReplyTable.AssertRepliesAsync(single.GetRedisPort("leader"), subject, table);
    }

    [Fact]
    public async Task The_slow_log_has_one_entry_with_the_whole_time_of_a_command_that_ran_on_another_thread()
    {
        await using var single =
            await TestCluster.StartAsync(new() { Size = 1, Settings = new() { ["COMMAND_TIMEOUT_MS"] = "1000" } });
        using var client = await RedisClient.ConnectAsync(single.GetRedisPort("leader"));
        await client.ExecuteAsync("CONFIG SET slowlog-log-slower-than 0");

        Assert.Contains("time limit of 1 s", await client.ExecuteAsync("EVAL \"while true do end\" 0"));

        var entry = Assert.Single(Regex.Matches(await client.ExecuteAsync("SLOWLOG GET"), @":(\d+) \*3 \$4 EVAL"));
        Assert.InRange(long.Parse(entry.Groups[1].Value, CultureInfo.InvariantCulture), 1_000_000, long.MaxValue);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Large_requests_and_replies_are_logged_with_their_sizes(bool isProxied)
    {
        using var redis = await cluster.GetServer(isProxied).ConnectRedisAsync();
        var value = new string('x', 5_000);
        await redis.ExecuteAsync("CONFIG SET commandlog-request-larger-than 5000 commandlog-reply-larger-than 5000");
        await redis.ExecutePipelineAsync("COMMANDLOG RESET large-request", "COMMANDLOG RESET large-reply");

        foreach (var command in (string[])["SET small v", $"SET k {value}", "GET small", "GET k", "GETDEL k"])
        {
            await redis.ExecuteAsync(command);
        }

        await redis.ExecuteAsync($"AUTH {value}");
        Assert.Matches(
            @"^\*1 \*6 :\d+ :\d+ :5029 \*3 \$3 SET \$1 k ", await redis.ExecuteAsync("COMMANDLOG GET 9 large-request"));
        Assert.Matches(
            @"^\*2 .* :5009 \*2 \$6 GETDEL .* :5009 \*2 \$3 GET \$1 k ",
            await redis.ExecuteAsync("COMMANDLOG GET 9 large-reply"));
        Assert.Equal("+OK", await redis.ExecuteAsync("COMMANDLOG RESET large-reply"));
        Assert.Equal(
            [":1", ":0"],
            await redis.ExecutePipelineAsync("COMMANDLOG LEN large-request", "COMMANDLOG LEN large-reply"));
    }
}
