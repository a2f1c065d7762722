namespace KvStore.Tests.Redis;

/// <summary>Commands between <c>MULTI</c> and <c>EXEC</c> that act on the connection or the node.</summary>
[Collection(FlushableCluster.Name)]
public sealed class ServerCommandsInTransactionTests(FlushableCluster cluster)
{
    public static TheoryData<string, string> ReplyTables { get; } = new()
    {
        {
            "replies keep their positions", """
            MULTI → +OK
            CLIENT GETNAME → +QUEUED
            INCR n → +QUEUED
            CLIENT SETNAME shop → +QUEUED
            CLIENT SETNAME "a b" → +QUEUED
            INCR n → +QUEUED
            CONFIG GET timeout → +QUEUED
            PUBSUB NUMSUB none → +QUEUED
            UNWATCH → +QUEUED
            EXEC → *8 $-1 :1 +OK -ERR Client names cannot contain spaces, newlines or special characters.
                :2 *2 $7 timeout $1 0 *2 $4 none :0 +OK
            CLIENT GETNAME → $4 shop
            """
        },
        {
            "an aborted transaction has no effect", """
            WATCH k → +OK
            SET k 1 → +OK
            MULTI → +OK
            CLIENT SETNAME shop → +QUEUED
            EXEC → *-1
            CLIENT GETNAME → $-1
            """
        },
        {
            "a trim that removes nothing changes a watched list", """
            RPUSH l a → :1
            WATCH l → +OK
            LTRIM l 0 -1 → +OK
            MULTI → +OK
            EXEC → *-1
            """
        },
        {
            "a rejected EXEC discards the transaction and the watched keys", """
            WATCH k → +OK
            SET k 1 → +OK
            MULTI → +OK
            SET k 2 → +QUEUED
            EXEC x → -EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command
            EXEC → -ERR EXEC without MULTI
            MULTI → +OK
            GET k → +QUEUED
            EXEC → *1 $1 1
            EXEC x → -EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command
            """
        },
        {
            "a rejected command that is never queued aborts the transaction, and a failed one does not", """
            MULTI → +OK
            DISCARD x → -ERR wrong number of arguments for 'discard' command
            EXEC → -EXECABORT Transaction discarded because of previous errors.
            MULTI → +OK
            WATCH → -ERR wrong number of arguments for 'watch' command
            EXEC → -EXECABORT Transaction discarded because of previous errors.
            MULTI → +OK
            WATCH k → -ERR WATCH inside MULTI is not allowed
            MULTI → -ERR MULTI calls can not be nested
            EXEC → *0
            """
        },
        {
            "a subcommand is checked before it is queued", """
            MULTI → +OK
            CLIENT foo → -ERR unknown subcommand 'foo'. Try CLIENT HELP.
            EXEC → -EXECABORT Transaction discarded because of previous errors.
            MULTI → +OK
            SET k 1 → +QUEUED
            CLIENT GETNAME x → -ERR wrong number of arguments for 'client|getname' command
            COMMAND COUNT x → -ERR wrong number of arguments for 'command|count' command
            SCRIPT DEBUG → -ERR wrong number of arguments for 'script|debug' command
            EXEC → -EXECABORT Transaction discarded because of previous errors.
            GET k → $-1
            """
        },
    };

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public Task Replies_are_those_of_Redis(string subject, string table) =>
        ReplyTable.AssertRepliesAsync(cluster.GetRedisPort("leader"), subject, table);

    [Theory]
    [InlineData("WAIT 9 0", @"^\*2 \+OK :\d$")]
    [InlineData("WAITAOF 1 9 0", @"^\*2 \+OK \*2 :1 :\d$")]
    [InlineData("EVAL \"return redis.call('wait', 9, 0)\" 0", @"^\*2 \+OK :\d$")]
    public async Task Waiting_for_more_followers_than_exist_replies_at_once(string command, string pattern)
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("MULTI");
        await client.ExecuteAsync("SET k v");
        await client.ExecuteAsync(command);

        Assert.Matches(pattern, await client.ExecuteAsync("EXEC"));
    }

    [Theory]
    [InlineData("AUTH secret")]
    [InlineData("HELLO 3")]
    [InlineData("CLIENT TRACKING ON")]
    [InlineData("CLIENT REPLY OFF")]
    public async Task A_command_that_would_change_the_later_ones_is_refused(string command)
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("MULTI");

        Assert.Equal("-ERR Command not allowed inside a transaction", await client.ExecuteAsync(command));
        Assert.StartsWith("-EXECABORT", await client.ExecuteAsync("EXEC"), StringComparison.Ordinal);
    }
}
