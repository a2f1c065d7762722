namespace KvStore.Benchmarks;

/// <summary>
/// Sends arbitrary Redis commands on one connection. A request fails if its replies contain an error, a null or an
/// empty array, because a server produces those without doing the work that is being measured.
/// </summary>
/// <param name="writeRequest">Writes the commands of the request with the given number.</param>
/// <param name="wait">What follows each request that writes; null for nothing.</param>
/// <param name="random">The source of keys and values.</param>
internal sealed class RedisProtocol(Action<RequestWriter, int> writeRequest, ReplicaWait? wait, Random random)
    : IProtocol
{
    private readonly RequestWriter _request = new(random);

    // Parsing resumes where it stopped, so that a response that arrives in many segments is scanned only once.
    private int _parsedBytes;
    private int _pendingValues;
    private bool _hasFailed;
    private bool _hasWait;

    public bool IsReadOnly => !_request.HasWrite;

    /// <summary>Returns a factory of connections that send <c>GET</c>.</summary>
    public static Func<IProtocol> CreateRead() =>
        CreateFactory((request, key) => request.Command("GET", 1).Name("key", key), wait: null, seed: 1);

    /// <summary>Returns a factory of connections that send <c>SET</c>, and <c>WAIT</c> for any replicas.</summary>
    public static Func<IProtocol> CreateWrite(int replicas, int valueBytes) => CreateFactory(
        (request, key) => request.WriteCommand("SET", 2).Name("key", key).RandomValue(valueBytes),
        replicas > 0 ? new ReplicaWait(replicas) : null,
        seed: 1);

    /// <summary>Returns a factory of connections that share one sequence of random keys and values.</summary>
    public static Func<IProtocol> CreateFactory(Action<RequestWriter, int> writeRequest, ReplicaWait? wait, int seed)
    {
        var random = new Random(seed);
        return () => new RedisProtocol(writeRequest, wait, random);
    }

    public ReadOnlySpan<byte> FormatRequest(int key)
    {
        _request.Reset();
        writeRequest(_request, key);
        return FinishRequest(hasWait: wait is { IsPipelined: true } && _request.HasWrite);
    }

    public ReadOnlySpan<byte> FormatFollowUp()
    {
        if (wait is null || _hasWait || !_request.HasWrite)
        {
            return [];
        }

        _request.Reset();
        return FinishRequest(hasWait: true);
    }

    public bool TryParseResponse(ReadOnlySpan<byte> received, out bool isSuccess)
    {
        isSuccess = false;
        while (_pendingValues > 0)
        {
            if (!TryParseValue(received[_parsedBytes..]))
            {
                return false;
            }
        }

        isSuccess = !_hasFailed;
        return true;
    }

    private ReadOnlySpan<byte> FinishRequest(bool hasWait)
    {
        if (hasWait)
        {
            wait!.WriteTo(_request);
        }

        _hasWait = hasWait;
        _parsedBytes = 0;
        _pendingValues = _request.CommandCount;
        _hasFailed = false;
        return _request.Bytes;
    }

    // Consumes one RESP2 value, or the header of an array, whose elements then count as pending values.
    private bool TryParseValue(ReadOnlySpan<byte> bytes)
    {
        // Lines are so short that one loop, which also parses the number, is faster than a vectorized search.
        var number = 0;
        var length = 1;
        for (; length < bytes.Length && bytes[length] != '\r'; length++)
        {
            number = unchecked((10 * number) + bytes[length] - '0');
        }

        length += 2;
        if (length > bytes.Length)
        {
            return false;
        }

        switch (bytes)
        {
            case [(byte)'-', ..] or [(byte)'$' or (byte)'*', (byte)'-', ..] or [(byte)'*', (byte)'0', ..]:
                _hasFailed = true;
                break;
            case [(byte)'$', ..]:
                length += number + 2;
                if (length > bytes.Length)
                {
                    return false;
                }

                break;
            case [(byte)'*', ..]:
                _pendingValues += number;
                break;
            case [(byte)':', ..] when _hasWait && _pendingValues == 1:
                _hasFailed |= number < wait!.Replicas;
                break;
        }

        _parsedBytes += length;
        _pendingValues--;
        return true;
    }
}
