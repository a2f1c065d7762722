using Google.Protobuf;
using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Tests.Redis;

namespace KvStore.SystemTests.Comparison;

/// <summary>Checks the expected replies in KvStore.Tests against a real Redis.</summary>
public sealed class ReplyTableTests
{
    [Theory]
    [MemberData(nameof(BitmapTests.ReplyTables), MemberType = typeof(BitmapTests))]
    [MemberData(nameof(ClientPauseTests.ReplyTables), MemberType = typeof(ClientPauseTests))]
    [MemberData(nameof(CommandTests.ReplyTables), MemberType = typeof(CommandTests))]
    [MemberData(nameof(DatabaseTests.ReplyTables), MemberType = typeof(DatabaseTests))]
    [MemberData(nameof(DumpTests.ReplyTables), MemberType = typeof(DumpTests))]
    [MemberData(nameof(ElementOrderTests.ReplyTables), MemberType = typeof(ElementOrderTests))]
    [MemberData(nameof(HyperLogLogTests.ReplyTables), MemberType = typeof(HyperLogLogTests))]
    [MemberData(nameof(IntrospectionTests.ReplyTables), MemberType = typeof(IntrospectionTests))]
    [MemberData(nameof(NewerCommandTests.ReplyTables), MemberType = typeof(NewerCommandTests))]
    [MemberData(nameof(RepeatedOptionTests.ReplyTables), MemberType = typeof(RepeatedOptionTests))]
    [MemberData(
        nameof(ServerCommandsInTransactionTests.ReplyTables), MemberType = typeof(ServerCommandsInTransactionTests))]
    [MemberData(nameof(SortTests.ReplyTables), MemberType = typeof(SortTests))]
    [MemberData(nameof(StreamTests.ReplyTables), MemberType = typeof(StreamTests))]
    [MemberData(nameof(AclTests.ReplyTables), MemberType = typeof(AclTests))]
    public async Task Redis_gives_these_replies(string subject, string table)
    {
        await using var server = await RedisServer.StartAsync(Prerequisites.RedisServer);
        await ReplyTable.AssertRepliesAsync(server.Port, subject, table);
    }

    [Theory]
    [MemberData(nameof(LaterCommandTests.ValkeyTables), MemberType = typeof(LaterCommandTests))]
    [MemberData(nameof(LaterCommandContextTests.ValkeyTables), MemberType = typeof(LaterCommandContextTests))]
    [MemberData(nameof(CommandLogTests.ValkeyTables), MemberType = typeof(CommandLogTests))]
    public async Task Valkey_gives_these_replies(string subject, string table)
    {
        await using var server = await RedisServer.StartAsync(Prerequisites.ValkeyServer);
        await ReplyTable.AssertRepliesAsync(server.Port, subject, table);
    }

    [Theory]
    [MemberData(nameof(ApproximateTrimTests.Cases), MemberType = typeof(ApproximateTrimTests))]
    public Task Redis_trims_as_many_entries(int valueBytes, int count, string options, string lastRow) =>
        Redis_gives_these_replies(
            $"{valueBytes} bytes", ApproximateTrimTests.CreateTable(valueBytes, count, options, lastRow));

    [Theory]
    [MemberData(nameof(TrackingTests.Scenarios), MemberType = typeof(TrackingTests))]
    public async Task Redis_sends_these_invalidations(string subject, string scenario)
    {
        await using var server = await RedisServer.StartAsync(Prerequisites.RedisServer);
        await TrackingTests.AssertScenarioAsync(server.Port, subject, scenario);
    }

    [Fact]
    public async Task Every_command_needs_the_same_permissions_as_in_Redis()
    {
        string[] requestsWithKeys =
        [
            "set 1 2 get",
            "bitfield 1 get u8 0",
            "bitfield 1 set u8 0 1",
            "sort 1 store 2",
            "sort 1 by store get store store 2",
            "georadius 1 0 0 1 m store 2",
            "georadiusbymember 1 a 1 m count 1 storedist 2",
            "xread count 1 streams 1 2 0 0",
            "xreadgroup group streams c streams 1 >",
            "eval x 2 1 2",
            "eval_ro x 0 1",
            "fcall x 1 1",
            "zunionstore 2 1 1",
            "lmpop 2 1 2 left",
            "msetex 1 1 2",
            "mset 1 1 2 2",
            "pfmerge 1 2",
            "copy 1 2",
            "bitop and 1 2",
            "publish 2 1",
            "subscribe 1 2",
            "psubscribe 1",
        ];
        string[] notInRedis =
        [
            "sentinel", "post", "host:", "traceparent", "export", "lmovem", "blmovem", "sunioncard", "sdiffcard",
            "delifeq", "commandlog", "client capa",
        ];
        var commands = BuiltInCommands.Table.All
            .Where(command => !notInRedis.Contains(command.Name))
            .Where(command => (command.Categories & (AclCategories.Json | AclCategories.Search)) == 0)
            .SelectMany(command =>
                command.Subcommands is []
                    ? [command.Name]
                    : command.Subcommands.Select(subcommand => $"{command.Name} {subcommand.Name}"))
            .Except(notInRedis);
        string[] rules =
        [
            "%R~1 &1 +@all", "%W~1 &1 +@all", "~2 &2 +@all",
            .. CommandRule.AllCategories
                .Except([AclCategories.Json, AclCategories.Search]) // The packaged Redis has no modules.
                .Select(category => $"~* &* +@{CommandRule.GetCategoryName(category)}"),
            "~* &* +get +config|get -@read +client",
        ];
        await using var server = await RedisServer.StartAsync(Prerequisites.RedisServer);
        using var redis = await RedisClient.ConnectAsync(server.Port);
        foreach (var rule in rules)
        {
            var user = new User("ana", ByteString.Empty);
            Assert.All(rule.Split(' '), word => Assert.Null(user.Apply(word, BuiltInCommands.Table)));
            Assert.Equal("+OK", await redis.ExecuteAsync($"ACL SETUSER ana reset {rule}"));
            foreach (var request in commands.Concat(requestsWithKeys))
            {
                var padded = request;
                var reply = await redis.ExecuteAsync($"ACL DRYRUN ana {request}");
                while (reply.StartsWith("-ERR wrong number", StringComparison.Ordinal))
                {
                    padded += " 1";
                    reply = await redis.ExecuteAsync($"ACL DRYRUN ana {padded}");
                }

                var words = padded
                    .Split(' ')
                    .Select(word => (ReadOnlyMemory<byte>)Encoding.ASCII.GetBytes(word))
                    .ToArray();
                var denial =
                    user.Check(BuiltInCommands.Table.Find(words[0].Span)!, Arguments.Create(words))?.Describe(user);
                Assert.Equal(
                    $"{rule}: {padded}: {reply}",
                    $"{rule}: {padded}: {(denial is null ? "+OK" : $"${denial.Length} {denial}")}");
            }
        }
    }
}
