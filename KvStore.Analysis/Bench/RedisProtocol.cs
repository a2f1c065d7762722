namespace KvStore.Analysis.Bench;

/// <summary>Redis's protocol, RESP.</summary>
/// <param name="replicas">How many replicas must have a write; 0 when the store sees to that itself.</param>
internal sealed class RedisProtocol(string request, int replicas) : Protocol(request)
{
    private const int WaitMs = 5000; // As long as a write to KvStore waits for its quorum.

    /// <summary><c>GET</c>.</summary>
    public static RedisProtocol Reads() => new(Command("GET", Key), replicas: 0);

    /// <summary>
    /// <c>SET</c>, and <c>WAIT</c> in the same packet for a store that answers before its replicas have the write.
    /// </summary>
    public static RedisProtocol Writes(int replicas, int valueBytes) =>
        new(
            Command("SET", Key, Value(valueBytes)) + (replicas == 0 ? "" : Command("WAIT", $"{replicas}", $"{WaitMs}")),
            replicas);

    public override bool IsWhole(ReadOnlySpan<byte> received, out bool isGood)
    {
        // No value of the benchmark has a line end in it.
        var isValue = received[0] == '$' && !received.StartsWith("$-"u8);
        var isEnough = replicas == 0 || (received is [.., (byte)':', var count, _, _] && count - '0' >= replicas);
        isGood = isValue || (received.StartsWith("+OK\r\n"u8) && isEnough);
        return received.EndsWith("\r\n"u8) && received.Count("\r\n"u8) >= (isValue || replicas > 0 ? 2 : 1);
    }

    private static string Command(params string[] words) =>
        $"*{words.Length}\r\n{string.Concat(words.Select(word => $"${word.Length}\r\n{word}\r\n"))}";
}
