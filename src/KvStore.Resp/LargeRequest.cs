using KvStore.Storage;

namespace KvStore.Resp;

/// <content>
/// Requests of more than <see cref="Limits.LargeBytes"/>. Such a request is consumed as it arrives, into a buffer of
/// its own that the caller must allow first. A request that exceeds a limit is read to its end and discarded, so that
/// the client gets an error and can go on.
/// </content>
internal sealed partial class RequestReader
{
    // Room for the short arguments that usually follow a large value.
    private const int SpareBytes = 64 << 10;

    private LargeRequest? _large;

    /// <summary>
    /// How much more memory the current request needs. If it is not 0, the caller must call <see cref="GrantMemory"/>
    /// or <see cref="Reject"/>.
    /// </summary>
    public int MissingBytes { get; private set; }

    /// <summary>
    /// The error reply for a request that has just been discarded, or null. The caller must send it and then reset it.
    /// </summary>
    public string? Rejection { get; set; }

    /// <summary>Whether there are <see cref="MissingBytes"/> or a <see cref="Rejection"/>.</summary>
    public bool IsSuspended => MissingBytes > 0 || Rejection is not null;

    /// <summary>Allocates the <see cref="MissingBytes"/>.</summary>
    public void GrantMemory()
    {
        var buffer = GC.AllocateUninitializedArray<byte>(_large!.Buffer.Length + MissingBytes);
        _large.Buffer.AsSpan(0, (int)_large.Length).CopyTo(buffer);
        _large.Buffer = buffer;
        MissingBytes = 0;
    }

    /// <summary>Discards the current large request. The error becomes the <see cref="Rejection"/> at its end.</summary>
    public void Reject(string error)
    {
        _large!.Error = error;
        _large.Discard();
        MissingBytes = 0;
    }

    private static string DescribeExcess(LargeRequest large)
    {
        if (large.ArgumentCount > MaxArguments)
        {
            return CommandException.DescribeLimit(
                "ERR the request has too many arguments", large.ArgumentCount - 1, MaxArguments - 1, "arguments");
        }

        return large.LongestArgument > Limits.MaxValueBytes
            ? CommandException.DescribeValueTooLong(large.LongestArgument)
            : CommandException.DescribeLimit("ERR the request is too large", large.Length, Limits.MaxRequestBytes);
    }

    private bool TryReadLarge(ref ReadOnlySequence<byte> input, out Arguments request)
    {
        request = default;
        var large = _large!;
        while (Error is null && (_bulkLength < 0 || TryBeginArgument(large, ref input)))
        {
            var count = Math.Min(large.UnreadBytes, input.Length);
            large.Consume(ref input, count);
            large.UnreadBytes -= count;
            if (large.UnreadBytes > 0)
            {
                return false;
            }

            if (_remainingArguments == 0)
            {
                return CompleteLarge(large, out request);
            }

            var reader = new SequenceReader<byte>(input);
            if (!TryReadToken(ref reader))
            {
                return false;
            }

            _position = (int)reader.Consumed;
        }

        return false;
    }

    // Consumes everything before the content of the bulk string whose header has been parsed.
    private bool TryBeginArgument(LargeRequest large, ref ReadOnlySequence<byte> input)
    {
        var requiredBytes = large.Length + _position + _bulkLength + CrLfBytes;
        large.LongestArgument = Math.Max(large.LongestArgument, _bulkLength);
        if (requiredBytes > Limits.MaxRequestBytes || large.ArgumentCount > MaxArguments)
        {
            large.Discard();
        }

        if (!large.IsDiscarded && requiredBytes > large.Buffer.Length)
        {
            var capacity = Math.Max(requiredBytes + SpareBytes, 2L * large.Buffer.Length);
            MissingBytes = (int)Math.Min(capacity, Limits.MaxRequestBytes) - large.Buffer.Length;
            return false;
        }

        large.Consume(ref input, _position);
        if (!large.IsDiscarded)
        {
            AddArgument((int)large.Length, _bulkLength);
        }

        large.UnreadBytes = _bulkLength + CrLfBytes;
        _position = 0;
        _bulkLength = -1;
        _remainingArguments--;
        return true;
    }

    private bool CompleteLarge(LargeRequest large, out Arguments request)
    {
        request = default;
        if (large.IsDiscarded)
        {
            Rejection = large.Error ?? DescribeExcess(large);
        }
        else
        {
            var bytes = large.Buffer.AsMemory(0, (int)large.Length);
            request = new Arguments(bytes, _ranges, _argumentCount) { OwnsMemory = true };
        }

        _large = null;
        _ranges = new (int, int)[InitialRanges];
        _argumentCount = 0;
        return !large.IsDiscarded;
    }

    /// <param name="ArgumentCount">The number of arguments, including the command name.</param>
    private sealed record LargeRequest(int ArgumentCount)
    {
        public byte[] Buffer { get; set; } = [];

        /// <summary>The number of bytes consumed so far.</summary>
        public long Length { get; private set; }

        /// <summary>What remains of the current bulk string and its line break.</summary>
        public long UnreadBytes { get; set; }

        public int LongestArgument { get; set; }

        public bool IsDiscarded { get; private set; }

        /// <summary>Why the caller has rejected the request; null if it has not.</summary>
        public string? Error { get; set; }

        public void Discard()
        {
            IsDiscarded = true;
            Buffer = [];
        }

        public void Consume(ref ReadOnlySequence<byte> input, long count)
        {
            if (!IsDiscarded)
            {
                input.Slice(0, count).CopyTo(Buffer.AsSpan((int)Length));
            }

            Length += count;
            input = input.Slice(count);
        }
    }
}
