namespace KvStore.Tests.Redis;

/// <summary>The commands that Redis 8.8 lacks, in transactions, in scripts and for restricted users.</summary>
[Collection(FlushableCluster.Name)]
public sealed class LaterCommandContextTests(FlushableCluster cluster)
{
    /// <summary>
    /// The replies of <see cref="LaterCommandTests.RedisTables"/>, with the key flags in Redis 8.10's command table.
    /// </summary>
    public static TheoryData<string, string> RedisTables { get; } = new()
    {
        {
            "Redis's commands in transactions and scripts", """
            MULTI → +OK
            RPUSH l a b c d → +QUEUED
            LMOVEM l m LEFT RIGHT COUNT 2 BULK → +QUEUED
            BLMOVEM l m LEFT RIGHT 0 EXACTLY 3 BULK → +QUEUED
            BLMOVEM l m LEFT RIGHT 0 → +QUEUED
            SADD a 1 2 → +QUEUED
            SADD b 2 3 → +QUEUED
            SUNIONCARD 2 a b → +QUEUED
            SDIFFCARD 2 a b → +QUEUED
            XADD s 1 f v → +QUEUED
            XADD s 2 f v → +QUEUED
            XREAD MAXCOUNT 1 BLOCK 0 STREAMS s 0 → +QUEUED
            EXEC → *11 :4 *2 $1 a $1 b *-1 *1 $1 c :2 :2 :3 :1 $3 1-0 $3 2-0 *1 *2 $1 s *1 *2 $3 1-0 *2 $1 f $1 v
            EVAL "return redis.call('lmovem','m','l','LEFT','LEFT','COUNT',2,'OBO')" 0 → *2 $1 b $1 a
            EVAL "return redis.call('blmovem','m','l','LEFT','LEFT',0,'EXACTLY',2,'OBO')" 0 → $-1
            EVAL "return redis.call('blmovem','m','l','LEFT','LEFT',0)" 0 → *1 $1 c
            EVAL_RO "return {redis.call('sunioncard',2,'a','b'), redis.call('sdiffcard',2,'a','b')}" 0 → *2 :3 :1
            EVAL_RO "return #redis.call('xread','MAXCOUNT',1,'STREAMS','s',0)[1][2]" 0 → :1
            EVAL_RO "return redis.pcall('lmovem','l','m','LEFT','LEFT')" 0 →
                -ERR Write commands are not allowed from read-only scripts.
            LRANGE l 0 -1 → *4 $1 c $1 b $1 a $1 d
            """
        },
        {
            "the keys of Redis's commands", """
            ACL SETUSER later on nopass %R~r* %W~w* ~x* +@all → +OK
            AUTH later any → +OK
            LMOVEM x w LEFT LEFT → *-1
            LMOVEM r x LEFT LEFT → -NOPERM No permissions to access a key
            LMOVEM w x LEFT LEFT → -NOPERM No permissions to access a key
            LMOVEM x r LEFT LEFT → -NOPERM No permissions to access a key
            BLMOVEM x w LEFT LEFT 0.01 → *-1
            BLMOVEM r x LEFT LEFT 0 → -NOPERM No permissions to access a key
            BLMOVEM w x LEFT LEFT 0 → -NOPERM No permissions to access a key
            BLMOVEM x r LEFT LEFT 0 → -NOPERM No permissions to access a key
            SUNIONCARD 2 r x LIMIT 1 → :0
            SUNIONCARD 2 r w → -NOPERM No permissions to access a key
            SDIFFCARD 2 r x LIMIT 1 → :0
            SDIFFCARD 2 r w → -NOPERM No permissions to access a key
            XREAD MAXCOUNT 1 MAXSIZE 9 STREAMS r x 0 0 → *-1
            XREAD MAXCOUNT 1 MAXSIZE 9 STREAMS r w 0 0 → -NOPERM No permissions to access a key
            XREADGROUP GROUP g c MAXCOUNT 1 STREAMS w > → -NOPERM No permissions to access a key
            EVAL "return redis.pcall('sunioncard',2,'r','w')" 0 →
                -ERR ACL failure in script: No permissions to access a key
            AUTH default any → +OK
            ACL DELUSER later → :1
            """
        },
    };

    /// <summary>The replies of Valkey.</summary>
    public static TheoryData<string, string> ValkeyTables { get; } = new()
    {
        {
            "Valkey's commands in transactions and scripts", """
            MULTI → +OK
            SET k v → +QUEUED
            DELIFEQ k w → +QUEUED
            DELIFEQ k v → +QUEUED
            HSETEX k NX FIELDS 1 a 1 → +QUEUED
            HSETEX k NX FIELDS 1 b 2 → +QUEUED
            COMMANDLOG RESET large-reply → +QUEUED
            COMMANDLOG LEN large-reply → +QUEUED
            COMMANDLOG GET 1 large-reply → +QUEUED
            EXEC → *8 +OK :0 :1 :1 :0 +OK :0 *0
            SET lock me → +OK
            EVAL "return {redis.call('delifeq','lock','you'), redis.call('delifeq','lock','me')}" 0 → *2 :0 :1
            EVAL "return redis.call('hsetex','k','NX','FIELDS',1,'b',2)" 0 → :0
            EVAL "return redis.call('hsetex','h','NX','FIELDS',1,'b',2)" 0 → :1
            EVAL_RO "return redis.pcall('delifeq','k','v')" 0 →
                -ERR Write commands are not allowed from read-only scripts.
            """
        },
        {
            "the permissions for Valkey's commands", """
            ACL SETUSER later on nopass %R~r* %W~w* ~x* +@all -@admin +acl → +OK
            AUTH later any → +OK
            DELIFEQ x v → :0
            DELIFEQ w v → :0
            DELIFEQ r v → -NOPERM No permissions to access a key
            HSETEX w NX FIELDS 1 a 1 → :1
            HSETEX r NX FIELDS 1 a 1 → -NOPERM No permissions to access a key
            COMMANDLOG LEN slow → -NOPERM User later has no permissions to run the 'commandlog|len' command
            AUTH default any → +OK
            ACL DELUSER later → :1
            """
        },
    };

    [Theory]
    [MemberData(nameof(RedisTables))]
    [MemberData(nameof(ValkeyTables))]
    public async Task Replies_match_those_of_the_server_that_has_the_command(string subject, string table) =>
        await ReplyTable.AssertRepliesAsync(cluster.GetRedisPort("leader"), subject, table);

    // Valkey allows it. Here a script runs in a transaction on the data, which cannot wait for other nodes' logs.
    [Fact]
    public async Task A_script_cannot_read_the_command_log()
    {
        using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));

        Assert.Equal(
            "-ERR This Redis command is not allowed from script",
            await redis.ExecuteAsync("EVAL \"return redis.pcall('commandlog','len','slow')\" 0"));
    }
}
