using System.Buffers;

namespace KvStore.Benchmarks;

/// <summary>Encodes a request of one or more pipelined commands in RESP, without allocating.</summary>
/// <param name="random">The source of the request's keys and values.</param>
internal sealed class RequestWriter(Random random)
{
    private const int MaxIntegerBytes = 11;
    private const int KeyDigits = 10;
    private const int MaxTextBytes = 1 << 20;

    private readonly ArrayBufferWriter<byte> _buffer = new();

    public Random Random => random;

    public int CommandCount { get; private set; }

    /// <summary>Whether any command in the request modifies data.</summary>
    public bool HasWrite { get; private set; }

    /// <summary>The encoded request.</summary>
    public ReadOnlySpan<byte> Bytes => _buffer.WrittenSpan;

    /// <summary>Starts a new request.</summary>
    public void Reset()
    {
        _buffer.ResetWrittenCount();
        CommandCount = 0;
        HasWrite = false;
    }

    /// <summary>Starts a command that modifies no data. The caller adds exactly that many arguments.</summary>
    public RequestWriter Command(string name, int arguments)
    {
        CommandCount++;
        WriteHeader('*', arguments + 1);
        return Text(name);
    }

    /// <summary>Starts a command that modifies data. The caller adds exactly that many arguments.</summary>
    public RequestWriter WriteCommand(string name, int arguments)
    {
        HasWrite = true;
        return Command(name, arguments);
    }

    /// <summary>Adds an argument of ASCII text.</summary>
    public RequestWriter Text(string text)
    {
        Encoding.ASCII.GetBytes(text, AddArgument(text.Length));
        return this;
    }

    /// <summary>Adds an integer argument.</summary>
    public RequestWriter Number(int number)
    {
        Span<byte> digits = stackalloc byte[MaxIntegerBytes];
        number.TryFormat(digits, out var length, provider: CultureInfo.InvariantCulture);
        digits[..length].CopyTo(AddArgument(length));
        return this;
    }

    /// <summary>Adds the name of a key, a field or a member: a prefix and a number of ten digits.</summary>
    public RequestWriter Name(string prefix, int number)
    {
        var name = AddArgument(prefix.Length + KeyDigits);
        Encoding.ASCII.GetBytes(prefix, name);
        number.TryFormat(name[prefix.Length..], out _, "D10", CultureInfo.InvariantCulture);
        return this;
    }

    /// <summary>Adds a name whose number is uniformly distributed from 0 to <paramref name="count"/> − 1.</summary>
    public RequestWriter RandomName(string prefix, int count) => Name(prefix, random.Next(count));

    /// <summary>Adds an argument of random text.</summary>
    public RequestWriter RandomValue(int bytes)
    {
        var value = AddArgument(bytes);
        for (var offset = 0; offset < bytes; offset += MaxTextBytes)
        {
            RandomText.Next(random, Math.Min(bytes - offset, MaxTextBytes)).CopyTo(value[offset..]);
        }

        return this;
    }

    // Appends a bulk string, and returns its contents for the caller to fill.
    private Span<byte> AddArgument(int length)
    {
        WriteHeader('$', length);
        var span = _buffer.GetSpan(length + 2);
        "\r\n"u8.CopyTo(span[length..]);
        _buffer.Advance(length + 2);
        return span[..length];
    }

    private void WriteHeader(char type, int count)
    {
        var span = _buffer.GetSpan(1 + MaxIntegerBytes + 2);
        span[0] = (byte)type;
        count.TryFormat(span[1..], out var digits, provider: CultureInfo.InvariantCulture);
        "\r\n"u8.CopyTo(span[(1 + digits)..]);
        _buffer.Advance(1 + digits + 2);
    }
}
