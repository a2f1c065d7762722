using KvStore.Rdb;
using KvStore.Tests.Rdb;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Fuzz;

/// <summary>Values in the RDB format, without the footer of a payload: the type byte, and then the value.</summary>
internal static class RdbSamples
{
    public const ushort Version = 12;
    public const int FooterBytes = sizeof(ushort) + sizeof(ulong);

    /// <summary>Commands that create a key of each data type, with everything that the type can have.</summary>
    public const string Commands = """
        SET string 12345
        PFADD counter a b c
        RPUSH list a b 7 a
        SADD set a b 7
        HSET hash a 1 b 2 c 3
        HEXPIRE hash 1000 FIELDS 2 a b
        ZADD zset 1.5 a -inf b 1e100 c
        GEOADD geo 13.36 38.11 a 15.08 37.50 b
        XADD stream 1-1 a 1
        XADD stream 1-2 a 2 b 3
        XADD stream 5-0 c 4
        XGROUP CREATE stream group 0
        XGROUP CREATE stream unread 0
        XREADGROUP GROUP group busy COUNT 2 STREAMS stream >
        XREADGROUP GROUP group idle STREAMS stream >
        XDEL stream 1-2
        """;

    // Our own payloads are not compressed, so mutations reach their content. Those of other servers have the encodings
    // that we only read.
    private static readonly byte[][] Own = CreateOwn();
    private static readonly byte[][] Foreign = [.. SamplePayload.All.Select(payload => payload.Bytes[..^FooterBytes])];

    public static byte[] Pick(Random random) => random.Pick(random.Next(2) == 0 ? Own : Foreign);

    /// <summary>Appends a valid footer, so that the bytes get past the checksum.</summary>
    public static byte[] ToPayload(byte[] bytes) =>
        RdbPayload.Wrap(bytes.FirstOrDefault(), bytes.AsSpan(Math.Min(1, bytes.Length)), Version);

    private static byte[][] CreateOwn()
    {
        using var store = new CommandHarness();
        Array.ForEach(Commands.Split('\n'), command => store.ExecuteChecked(command));

        // A stream has far more structure than the other types.
        var keys = "string counter list set hash zset geo stream stream stream stream".Split(' ');
        return [.. keys.Select(key => store.Execute("DUMP", key).Text[..^FooterBytes].ToArray())];
    }
}
