namespace KvStore.Analysis.Bench;

/// <summary>The Redis protocol, RESP.</summary>
/// <param name="requestTemplate">The request, with placeholders for the key and the value.</param>
/// <param name="waitReplicas">The replica count of the request's <c>WAIT</c>, or 0 if it has no <c>WAIT</c>.</param>
internal sealed class RedisProtocol(string requestTemplate, int waitReplicas) : Protocol(requestTemplate)
{
    /// <summary>The timeout of each <c>WAIT</c>. It matches KvStore's default write timeout.</summary>
    public const int WaitTimeoutMs = 5000;

    /// <summary>Creates a <c>GET</c>.</summary>
    public static RedisProtocol CreateRead() => new(FormatCommand("GET", KeyPlaceholder), waitReplicas: 0);

    /// <summary>Creates a <c>SET</c>, pipelined with a <c>WAIT</c> unless <paramref name="replicas"/> is 0.</summary>
    public static RedisProtocol CreateWrite(int replicas, int valueBytes)
    {
        var set = FormatCommand("SET", KeyPlaceholder, CreateValuePlaceholder(valueBytes));
        var wait = replicas == 0 ? "" : FormatCommand("WAIT", $"{replicas}", $"{WaitTimeoutMs}");
        return new RedisProtocol(set + wait, replicas);
    }

    public override bool TryParseResponse(ReadOnlySpan<byte> received, out bool isSuccess)
    {
        var isBulkString = received[0] == '$' && !received.StartsWith("$-"u8);

        // There are at most eight replicas, so WAIT replies with a single digit.
        var hasEnoughReplicas = waitReplicas == 0
            || (received is [.., (byte)':', var digit, _, _] && digit - '0' >= waitReplicas);
        isSuccess = isBulkString || (received.StartsWith("+OK\r\n"u8) && hasEnoughReplicas);

        // Counting lines is enough, because the benchmark's values contain no line breaks.
        var expectedLines = isBulkString || waitReplicas > 0 ? 2 : 1;
        return received.EndsWith("\r\n"u8) && received.Count("\r\n"u8) >= expectedLines;
    }

    private static string FormatCommand(params string[] arguments) =>
        $"*{arguments.Length}\r\n" + string.Concat(arguments.Select(value => $"${value.Length}\r\n{value}\r\n"));
}
