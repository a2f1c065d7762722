using KvStore.Node.Redis;

namespace KvStore.Tests.Redis;

/// <summary>Tests <c>COMMAND</c>. The system tests compare the description of every command with Redis's.</summary>
[Collection(FlushableCluster.Name)]
public sealed class IntrospectionTests(FlushableCluster cluster)
{
    /// <summary>The subject and the text of each <see cref="ReplyTable"/>.</summary>
    public static TheoryData<string, string> ReplyTables { get; } = new()
    {
        {
            "COMMAND", """
            COMMAND INFO config|x get|x config|get|x → *3 $-1 $-1 $-1
            COMMAND LIST FILTERBY PATTERN CONFIG|G* → *1 $10 config|get
            COMMAND LIST FILTERBY ACLCAT x → *0
            COMMAND LIST FILTERBY MODULE x → *0
            COMMAND LIST FILTERBY X x → -ERR syntax error
            COMMAND GETKEYSANDFLAGS set a b → *1 *2 $1 a *2 +OW +update
            COMMAND GETKEYSANDFLAGS set a b get → *1 *2 $1 a *3 +RW +access +update
            COMMAND GETKEYSANDFLAGS set a b ifeq c → *1 *2 $1 a *2 +RW +update
            COMMAND GETKEYSANDFLAGS delex a → *1 *2 $1 a *2 +RM +delete
            COMMAND GETKEYSANDFLAGS delex a ifeq b → *1 *2 $1 a *2 +RW +delete
            COMMAND GETKEYSANDFLAGS bitfield a get u8 0 → *1 *2 $1 a *2 +RO +access
            COMMAND GETKEYSANDFLAGS rename a b → *2 *2 $1 a *3 +RW +access +delete *2 $1 b *2 +OW +update
            COMMAND GETKEYSANDFLAGS sort a store b → *2 *2 $1 a *2 +RO +access *2 $1 b *2 +OW +update
            COMMAND GETKEYSANDFLAGS xgroup destroy a g → *1 *2 $1 a *2 +RW +delete
            COMMAND GETKEYSANDFLAGS memory usage a → *1 *2 $1 a *1 +RO
            COMMAND GETKEYS memory stats → -ERR The command has no key arguments
            COMMAND GETKEYS object x a → -ERR Invalid command specified
            COMMAND GETKEYS xgroup create a → -ERR Invalid number of arguments specified for command
            """
        },
    };

    /// <summary>What Redis 8.8 replies to <c>COMMAND INFO</c>, for each way in which keys are found.</summary>
    public static TheoryData<string, string> Descriptions { get; } = new()
    {
        {
            "function|load",
            "*1 *10 $13 function|load :-3 *3 +write +denyoom +noscript :0 :0 :0 *3 +@write +@slow +@scripting *2 $25 "
            + "request_policy:all_shards $29 response_policy:all_succeeded *0 *0"
        },
        {
            "CONFIG|GET",
            "*1 *10 $10 config|get :-3 *4 +admin +noscript +loading +stale :0 :0 :0 *3 +@admin +@slow +@dangerous *0 "
            + "*0 *0"
        },
        {
            "mset",
            "*1 *10 $4 mset :-3 *2 +write +denyoom :1 :-1 :2 *3 +@write +@string +@slow *2 $26 "
            + "request_policy:multi_shard $29 response_policy:all_succeeded *1 *6 $5 flags *2 +OW +update $12 "
            + "begin_search *4 $4 type $5 index $4 spec *2 $5 index :1 $9 find_keys *4 $4 type $5 range $4 spec *6 $7 "
            + "lastkey :-1 $7 keystep :2 $5 limit :0 *0"
        },
        {
            "xinfo|groups",
            "*1 *10 $12 xinfo|groups :3 *1 +readonly :2 :2 :1 *3 +@read +@stream +@slow *0 *1 *6 $5 flags *2 +RO "
            + "+access $12 begin_search *4 $4 type $5 index $4 spec *2 $5 index :2 $9 find_keys *4 $4 type $5 range $4 "
            + "spec *6 $7 lastkey :0 $7 keystep :1 $5 limit :0 *0"
        },
        {
            "zunionstore",
            "*1 *10 $11 zunionstore :-4 *3 +write +denyoom +movablekeys :1 :1 :1 *3 +@write +@sortedset +@slow *0 *2 "
            + "*6 $5 flags *2 +OW +update $12 begin_search *4 $4 type $5 index $4 spec *2 $5 index :1 $9 find_keys *4 "
            + "$4 type $5 range $4 spec *6 $7 lastkey :0 $7 keystep :1 $5 limit :0 *6 $5 flags *2 +RO +access $12 "
            + "begin_search *4 $4 type $5 index $4 spec *2 $5 index :2 $9 find_keys *4 $4 type $6 keynum $4 spec *6 $9 "
            + "keynumidx :0 $8 firstkey :1 $7 keystep :1 *0"
        },
        {
            "xread",
            "*1 *10 $5 xread :-4 *3 +readonly +blocking +movablekeys :0 :0 :0 *4 +@read +@stream +@slow +@blocking *0 "
            + "*1 *6 $5 flags *2 +RO +access $12 begin_search *4 $4 type $7 keyword $4 spec *4 $7 keyword $7 STREAMS "
            + "$9 startfrom :1 $9 find_keys *4 $4 type $5 range $4 spec *6 $7 lastkey :-1 $7 keystep :1 $5 limit :2 *0"
        },
    };

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public Task Replies_match_those_of_Redis(string subject, string table) =>
        ReplyTable.AssertRepliesAsync(cluster.GetRedisPort("leader"), subject, table);

    [Theory]
    [MemberData(nameof(Descriptions))]
    public async Task A_command_is_described_as_in_Redis(string name, string expected) =>
        Assert.Equal(expected, await cluster.Nodes.Leader.ExecuteAsync($"COMMAND INFO {name}"));

    [Fact]
    public async Task A_container_has_no_flags_or_keys_and_lists_the_subcommands_that_work()
    {
        var xgroup = await cluster.Nodes.Leader.ExecuteAsync("COMMAND INFO xgroup");
        var modules = await cluster.Nodes.Leader.ExecuteAsync("COMMAND LIST FILTERBY PATTERN module*");

        Assert.StartsWith("*1 *10 $6 xgroup :-2 *0 :0 :0 :0 *1 +@slow *0 *0 *6 *10 $13 xgroup|create :-5 ", xgroup);
        Assert.Equal("*3 $6 module $11 module|list $11 module|help", modules);
    }

    [Theory]
    [InlineData(1_000, "*1000 ")]
    [InlineData(1_001, "-ERR COMMAND INFO takes at most 1000 names")]
    public async Task A_request_for_descriptions_is_limited(int count, string expected) => Assert.StartsWith(
        expected,
        await cluster.Nodes.Leader.ExecuteAsync($"COMMAND INFO {string.Join(' ', Enumerable.Repeat("ping", count))}"));

    // A client takes the keys of a command with an unknown specification from COMMAND GETKEYS, at a round trip each.
    [Fact]
    public void Only_the_keys_of_SORT_cannot_be_specified() => Assert.Equal(
        ["sort", "sort_ro"],
        BuiltInCommands.Table.All
            .Where(command => CommandHarness.Format(CommandDescription.Of(command).Info).Contains("$7 unknown"))
            .Select(command => command.Name));
}
