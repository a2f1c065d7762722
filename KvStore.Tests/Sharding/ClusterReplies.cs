using System.Net;
using System.Text.RegularExpressions;

namespace KvStore.Tests.Sharding;

/// <summary>
/// What the first of three masters of a Redis 8.8 cluster answers. The nightly comparison checks that it still does.
/// </summary>
/// <remarks>
/// Each line is a pipeline and its replies. <c>@3</c> stands for the address of the third master, <c>¶</c> for a line
/// break, and <c>…</c> for any text.
/// </remarks>
internal static class ClusterReplies
{
    private const string CrossSlot = "-CROSSSLOT Keys in request don't hash to the same slot";
    private const string NonLocal = "-ERR Script attempted to access a non local key in a cluster node";
    private const string OtherSlot = "-ERR Script attempted to access keys that do not hash to the same slot";
    private const string Function = "redis.register_function('g', function() return redis.pcall('get','f') end)";
    private const string Denied = "option of SORT denied in Cluster mode when keys formed by the pattern may be in…";

    public static string[] Lines { get; } = $$$"""
        CLUSTER KEYSLOT foo; CLUSTER KEYSLOT 123456789; CLUSTER KEYSLOT "" → :12182 :12739 :0
        CLUSTER KEYSLOT {}a; CLUSTER KEYSLOT a{b}{c}; CLUSTER KEYSLOT {{b}} → :10875 :3300 :6215
        CLUSTER SLOTS → *3 *3 :0 :5460 *4 $9 127.0.0.1 :… $40 … *0 *3 :5461 :10922 … *3 :10923 :16383 … *0
        HELLO 3; CLUSTER SLOTS → %7 … $4 mode $7 cluster $4 role $6 master … *3 :10923 :16383 *4 … $40 … %0
        HELLO 3; CLUSTER SHARDS → … *3 %2 $5 slots *2 :… $5 nodes *1 %7 $2 id $40 … $4 port :… $2 ip …
        CLUSTER SHARDS → … $8 endpoint $9 127.0.0.1 $4 role $6 master $18 replication-offset … $6 health $6 online
        CLUSTER NODES → $… @1@… myself,master - 0 … connected 0-5460¶…
        CLUSTER NODES → $… @2@… master - 0 … connected 5461-10922¶…
        CLUSTER INFO → $… cluster_state:ok…cluster_slots_ok:16384…cluster_known_nodes:3…cluster_size:3…
        HELLO 3; CLUSTER INFO; CLUSTER NODES → … =… txt:cluster_… =… txt:…
        CLUSTER MYID; CLUSTER MYSHARDID → $40 … $40 …
        INFO server cluster → $…redis_mode:cluster…cluster_enabled:1…
        CONFIG GET cluster-enabled → *2 $15 cluster-enabled $3 yes
        CLUSTER → -ERR wrong number of arguments for 'cluster' command
        CLUSTER KEYSLOT → -ERR wrong number of arguments for 'cluster|keyslot' command
        CLUSTER foo → -ERR unknown subcommand 'foo'. Try CLUSTER HELP.
        CLUSTER HELP → *… +CLUSTER <subcommand> …
        CLUSTER REPLICAS x → -ERR Unknown node x
        READONLY; READWRITE; READONLY x → +OK +OK -ERR wrong number of arguments for 'readonly' command
        MSET {n}1 v {n}2 v; CLUSTER COUNTKEYSINSLOT 3432; CLUSTER GETKEYSINSLOT 3432 1 → +OK :2 *1 $4 {n}…
        CLUSTER COUNTKEYSINSLOT 16000; CLUSTER GETKEYSINSLOT 16000 1; CLUSTER GETKEYSINSLOT 3432 0 → :0 *0 *0
        CLUSTER COUNTKEYSINSLOT 16384; CLUSTER COUNTKEYSINSLOT -1 → -ERR Invalid slot -ERR Invalid slot
        CLUSTER GETKEYSINSLOT 1 -1 → -ERR Invalid slot or number of keys
        CLUSTER GETKEYSINSLOT x 1 → -ERR value is not an integer or out of range
        GET a; SET c 1; MGET a {a}1 → -MOVED 15495 @3 -MOVED 7365 @2 -MOVED 15495 @3
        MEMORY USAGE a; OBJECT ENCODING a; XREAD STREAMS a 0 → -MOVED 15495 @3 -MOVED 15495 @3 -MOVED 15495 @3
        RESTORE-ASKING a 0 x; RESTORE-ASKING {b}r 0 x → -MOVED 15495 @3 -ERR DUMP payload version or checksum…
        BLPOP a 0; ZUNION 1 a; WATCH a → -MOVED 15495 @3 -MOVED 15495 @3 -MOVED 15495 @3
        MGET b f; MGET a b; RENAME b a; WATCH b f → {{{CrossSlot}}} {{{CrossSlot}}} {{{CrossSlot}}} {{{CrossSlot}}}
        MULTI; SET b 1; SET f 1; EXEC; EXEC → +OK +QUEUED +QUEUED {{{CrossSlot}}} -ERR EXEC without MULTI
        MULTI; SET a 1; EXEC → +OK -MOVED 15495 @3 -EXECABORT Transaction discarded because of previous errors.
        WATCH b; MULTI; PING; SET f 1; SET {f}1 1; EXEC → +OK +OK +QUEUED +QUEUED +QUEUED *3 +PONG +OK +OK
        SPUBLISH a x; SPUBLISH b x; SSUBSCRIBE b f; SSUBSCRIBE a → -MOVED 15495 @3 :0 {{{CrossSlot}}} -MOVED 15495 @3
        SUNSUBSCRIBE a → *3 $12 sunsubscribe $1 a :0
        EVAL "return 1" 2 b f; EVAL "return 1" 1 a → {{{CrossSlot}}} -MOVED 15495 @3
        EVAL "return redis.call('set','a',1)" 0 → {{{NonLocal}}} script: …, on @user_script:1.
        EVAL "return redis.pcall('get','a')" 0 → {{{NonLocal}}}
        EVAL "return redis.pcall('spublish','a','x')" 0 → {{{NonLocal}}}
        EVAL "return redis.call('set','f',1)" 1 b → +OK
        EVAL "return redis.call('mget','f','b')" 0 → -ERR Command 'mget' in script attempted to access keys…
        EVAL "#!lua¶return redis.pcall('get','f')" 1 b → {{{OtherSlot}}}
        EVAL "#!lua¶redis.call('get','b') return redis.pcall('get','f')" 0 → {{{OtherSlot}}}
        EVAL "#!lua flags=allow-cross-slot-keys¶return redis.call('set','f',1)" 1 b → +OK
        EVAL "#!lua flags=no-cluster¶return 1" 0 → -ERR Can not run script on cluster, 'no-cluster' flag is set.
        FUNCTION LOAD REPLACE "#!lua name=l¶{{{Function}}}"; FCALL g 1 b → $1 l {{{OtherSlot}}}
        SORT {b}l BY w*; SORT {b}l BY *{b} → -ERR BY {{{Denied}}} -ERR BY {{{Denied}}}
        SORT {b}l GET x → -ERR GET {{{Denied}}}
        SORT {b}l BY {b}w* GET # GET {b}h*->f; SORT {b}l BY nosort; SORT {b}l STORE a → *0 *0 {{{CrossSlot}}}
        SWAPDB 0 1 → -ERR SWAPDB is not allowed in cluster mode
        """.Split('\n');

    /// <summary>Sends the pipeline of a line to the first master, and compares the replies.</summary>
    /// <param name="addresses">Those of the three masters, as <c>127.0.0.1:port</c>.</param>
    public static async Task AssertAsync(string line, string[] addresses)
    {
        var parts = line.Replace('¶', '\n').Split(" → ");
        using var client = await RedisClient.ConnectAsync(IPEndPoint.Parse(addresses[0]).Port);

        var replies = await client.ExecutePipelineAsync(parts[0].Split("; "));

        var expected = Regex.Replace(parts[1], @"@(\d)", match => addresses[match.Value[1] - '1']);
        Assert.Matches($@"(?s)\A{Regex.Escape(expected).Replace("…", ".*")}\z", string.Join(' ', replies));
    }
}
