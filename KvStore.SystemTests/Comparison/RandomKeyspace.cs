namespace KvStore.SystemTests.Comparison;

/// <summary>The keys and databases that the requests of one seed use. They are few, so that requests meet.</summary>
internal sealed record RandomKeyspace(string[] Keys, string[] Databases)
{
    // In a request, the character RawBytes + n of the private use area stands for the byte n.
    private const char RawBytes = '\uE000';

    private static readonly string[] TextKeys = ["a", "b", "c", "d"];

    // Keys that are not text, including some that start with the bytes that the state machine uses as markers.
    private static readonly string[] OtherKeys =
    [
        "", "\0", "a\0", "a\0b", "\u0001a", "\u0002", "a\r\n", Raw(0x8B), $"a{Raw(0xFF)}", Raw(0xF5), $"{Raw(0xF5)}a",
        Raw(0xF6), $"{Raw(0xF6, 0, 0, 0, 1)}a", Raw(0xFE), Raw(0xFF), Raw(0xFF, 0xFF),
        new('k', 1_100), new('k', 64 << 10),
    ];

    /// <summary>Half of the keyspaces have keys that are not text, and half have several databases.</summary>
    public static RandomKeyspace Create(Random random)
    {
        string[] otherKeys = [.. OtherKeys];
        random.Shuffle(otherKeys);
        return new RandomKeyspace(
            random.Next(2) == 0 ? TextKeys : ["a", .. otherKeys[..3]],
            random.Next(2) == 0 ? ["0"] : ["0", "1", "15"]);
    }

    /// <summary>Converts the words of a request to the bytes that are sent.</summary>
    public static byte[][] ToBytes(string[] request) => Array.ConvertAll(
        request,
        word => word.Any(IsRaw)
            ? [.. word.Select(character => (byte)character)]
            : Encoding.UTF8.GetBytes(word));

    /// <summary>Returns reads that reveal the keys of all 16 databases, and the whole state of those in use.</summary>
    public IEnumerable<string[]> GetFinalReads()
    {
        string[] keyReads =
        [
            "TYPE @", "TTL @", "GET @", "HGETALL @", "HTTL @ FIELDS 2 a b", "LRANGE @ 0 -1", "SMEMBERS @",
            "ZRANGE @ 0 -1 WITHSCORES", "XRANGE @ - +", "XINFO GROUPS @", "XPENDING @ g - + 100",
            "XPENDING @ h - + 100", "XINFO CONSUMERS @ g",
        ];
        foreach (var database in Enumerable.Range(0, 16).Select(number => $"{number}"))
        {
            yield return ["SELECT", database];
            yield return ["KEYS", "*"];
            foreach (var key in Databases.Contains(database) ? Keys : [])
            {
                foreach (var read in keyReads)
                {
                    yield return Array.ConvertAll(read.Split(' '), word => word == "@" ? key : word);
                }
            }

            // Redis counts an expired key until a read has removed it.
            yield return ["DBSIZE"];
        }
    }

    private static bool IsRaw(char character) => character - RawBytes is >= 0 and <= byte.MaxValue;

    private static string Raw(params byte[] bytes) => string.Concat(bytes.Select(next => (char)(RawBytes + next)));
}
