using System.Text.RegularExpressions;
using KvStore.Rdb;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>A command is charged for work that its rows do not account for.</summary>
public sealed class CommandChargingTests
{
    /// <summary>A command that prepares the data, the command under test, and the least that it is charged.</summary>
    /// <remarks><c>{text*count}</c> stands for a repeated text.</remarks>
    public static TheoryData<string, string, int> Commands { get; } = new()
    {
        { "SET {a*4000} v", "KEYS *{a*100}b*", 100 },
        { "SET {a*4000} v", "SCAN 0 MATCH *{a*100}b*", 100 },
        { "SADD k {a*4000}", "SSCAN k 0 MATCH *{a*100}b*", 100 },
        { "HSET k {a*4000} v", "HSCAN k 0 MATCH *{a*100}b*", 100 },
        { "ZADD k 1 {a*4000}", "ZSCAN k 0 MATCH *{a*100}b*", 100 },
        {
            "FUNCTION LOAD #!lua\u00A0name={a*4000}\nredis.register_function('f',next)",
            "FUNCTION LIST LIBRARYNAME *{a*100}b*", 100
        },
        { "RPUSH k{ 1*100}", "SORT k BY {a*20000}*", 1_000 },
        { "SADD k {a*40000}", "SINTERCARD 100{ k*100}", 2_000 },
        { "SADD k a", "SRANDMEMBER k -5000", 1_000 },
        { "SETBIT k 800000 1", "BITOP NOT d k", 300 },
        { "SET k {a*1000}", "LCS k k LEN", 2_000 },
        { "PFADD k a", "PFADD k{ a*8000}", 500 },
        { "XADD k 1-1{ a*8000}", "XRANGE k - +", 100 },
        { """JSON.SET k $ {"a":[0{,0*20000}],"b":[0{,0*200}]}""", "JSON.DEL k $.b[?($.a!=$.a)]", 100_000 },
        { """JSON.SET k $ {"s":"{a*100000}\n","b":["x"{,"x"*400}]}""", "JSON.DEL k $.b[?(@<$.s)]", 20_000 },
        { """JSON.SET k $ {"a":[0{,0*20000}]}""", """JSON.ARRINDEX k $["a"{,"a"*300}] 1 -1""", 100_000 },
        { """JSON.SET k $ {"a":[0{,0*3000}]}""", """JSON.ARRTRIM k $["a"{,"a"*300}] 0 -1""", 20_000 },
    };

    [Theory]
    [MemberData(nameof(Commands))]
    public void A_command_is_charged_for_its_loops(string setup, string command, int minSteps)
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        Assert.DoesNotContain("-ERR", store.Run(Expand(setup)), StringComparison.Ordinal);

        Assert.DoesNotContain("-ERR", store.Run(Expand(command)), StringComparison.Ordinal);

        Assert.InRange(store.Steps, minSteps, long.MaxValue);
    }

    [Fact]
    public void Restoring_is_charged_for_the_decompressed_size()
    {
        // An LZF string: one literal byte, then back references that each repeat it 264 times.
        const int References = 1_000;
        var references = Enumerable.Repeat<byte[]>([0xE0, 0xFF, 0], References).SelectMany(bytes => bytes);
        byte[] lzf = [0, (byte)'a', .. references];
        byte[] value = [0xC3, .. EncodeLength(lzf.Length), .. EncodeLength(1 + (264 * References)), .. lzf];
        var payload = RdbPayload.Wrap(type: 0, value, version: 6);
        using var store = new CommandHarness();

        // The key has expired, so nothing is written.
        var reply = store.Execute(
            "RESTORE"u8.ToArray(), "k"u8.ToArray(), "1"u8.ToArray(), payload, "ABSTTL"u8.ToArray());

        Assert.Equal("OK", Encoding.ASCII.GetString(reply.Text.Span));
        Assert.InRange(store.Steps, 300, long.MaxValue);

        static byte[] EncodeLength(int length) => [0x80, 0, (byte)(length >> 16), (byte)(length >> 8), (byte)length];
    }

    [Fact]
    public void The_last_of_many_repeated_options_applies()
    {
        using var store = new CommandHarness();
        store.Run("RPUSH", "k", "1", "2", "3");
        Assert.Equal("*1 $1 2", store.Run(Expand("SORT k{ LIMIT 0 3 DESC*50} LIMIT 1 1 ASC")));
    }

    // A no-break space is a space within an argument.
    private static string[] Expand(string command) =>
    [
        .. Regex
            .Replace(command, @"\{([^*{]+)\*(\d+)\}", match =>
                string.Concat(Enumerable.Repeat(match.Groups[1].Value, int.Parse(match.Groups[2].Value))))
            .Split(' ')
            .Select(argument => argument.Replace('\u00A0', ' ')),
    ];
}
