using System.Runtime.CompilerServices;

namespace KvStore.Resp;

/// <summary>
/// An incremental parser for one connection's requests: RESP arrays of bulk strings, and inline commands. It resumes
/// where it stopped when more data arrives, so a fragmented request is not parsed repeatedly.
/// </summary>
/// <remarks>
/// A large request is consumed as it arrives, into a buffer of its own that the caller must allow first. A request that
/// exceeds a limit is read to its end and discarded, so that the client gets an error and can go on.
/// </remarks>
/// <param name="limits">
/// The limits for input that is still arriving from a client, with which the reader can be suspended (see
/// <see cref="IsSuspended"/>). Without them, requests of any size are parsed in place.
/// </param>
public sealed class RequestReader(RequestLimits? limits = null)
{
    private const int MaxBulkBytes = 512 << 20; // As in Redis, a longer string is taken for a protocol error.
    private const int MaxUnauthenticatedRequestBytes = 16 << 10;
    private const int MaxUnauthenticatedArguments = 1_000;
    private const int MaxSmallArguments = 1 << 14; // A request with more is large, whatever their size.
    private const int MaxLineBytes = 64 << 10;
    private const int InitialRanges = 8;
    private const int MaxReusedRanges = 1_000;
    private const int CrLfBytes = 2;
    private const int MaxLengthDigits = 7; // Enough for a request that is not large, and too few to overflow.

    private readonly int _largeBytes = limits?.LargeBytes ?? int.MaxValue;
    private LargeRequest? _large;
    private (int Start, int Length)[] _ranges = new (int, int)[InitialRanges];
    private int _argumentCount;
    private int _remainingArguments; // Announced by the array header and not yet parsed.
    private int _bulkLength = -1; // The length of the bulk string whose content comes next, or -1.
    private int _position; // How many bytes of the current request have been parsed.

    /// <summary>
    /// The protocol error in Redis's wording, or null. After an error, no further requests can be read.
    /// </summary>
    public string? Error { get; private set; }

    /// <summary>Whether the client has yet to authenticate, in which case only small requests are accepted.</summary>
    public bool IsUnauthenticated { get; set; }

    /// <summary>
    /// How much more memory the current request needs. If it is not 0, the caller must call <see cref="GrantMemory"/>
    /// or <see cref="Reject"/>.
    /// </summary>
    public int MissingBytes => _large?.MissingBytes ?? 0;

    /// <summary>What the caller must reserve besides the <see cref="MissingBytes"/>, for the arguments.</summary>
    public long OverheadBytes => _large?.OverheadBytes ?? 0;

    /// <summary>
    /// The error reply for a request that has just been discarded, or null. The caller must send it and then reset it.
    /// </summary>
    public string? Rejection { get; set; }

    /// <summary>The memory that holds the positions of the arguments.</summary>
    public int RangeBytes => _ranges.Length * 2 * sizeof(int);

    /// <summary>Whether there are <see cref="MissingBytes"/> or a <see cref="Rejection"/>.</summary>
    public bool IsSuspended => MissingBytes > 0 || Rejection is not null;

    private bool IsLarge => _position + _bulkLength + CrLfBytes > _largeBytes
        || _argumentCount + _remainingArguments > MaxSmallArguments;

    /// <summary>Finds the first argument, which is usually a key, of each pipelined request.</summary>
    /// <param name="input">Unconsumed input that starts with a request.</param>
    /// <returns>
    /// The number of arguments found. The search ends at a request that is incomplete or has no argument.
    /// </returns>
    public static int PeekFirstArguments(ReadOnlySpan<byte> input, Span<Range> arguments)
    {
        var position = 0;
        for (var found = 0; found < arguments.Length; found++)
        {
            var count = ReadLength(input, ref position, '*');
            if (count < 2)
            {
                return found;
            }

            for (var i = 0; i < count; i++)
            {
                var length = ReadLength(input, ref position, '$');
                if (length < 0 || length + CrLfBytes > input.Length - position)
                {
                    return found;
                }

                if (i == 1)
                {
                    arguments[found] = position..(position + length);
                }

                position += length + CrLfBytes;
            }
        }

        return arguments.Length;
    }

    /// <summary>Reads the next request.</summary>
    /// <param name="input">
    /// The unconsumed input. It is advanced past each complete request, and past what has arrived of a large one.
    /// </param>
    /// <param name="request">The request. It refers to the input and is valid until the next call.</param>
    /// <returns>
    /// False if the request is incomplete, <see cref="Error"/> is set, or the reader <see cref="IsSuspended"/>.
    /// </returns>
    public bool TryRead(ref ReadOnlySequence<byte> input, out Arguments request)
    {
        if (input.IsEmpty)
        {
            request = default;
            return false;
        }

        if (_large is not null)
        {
            return TryReadLarge(ref input, out request);
        }

        if (_position == 0 && Error is null && TryReadWholeArray(input.First, out request))
        {
            input = input.Slice(request.ByteCount);
            return true;
        }

        return TryReadIncrementally(ref input, out request);
    }

    /// <summary>Allocates the <see cref="MissingBytes"/>.</summary>
    public void GrantMemory() => _large!.Grow();

    /// <summary>Discards the current large request. The error becomes the <see cref="Rejection"/> at its end.</summary>
    public void Reject(string error) => _large!.Discard(error);

    // Reads a prefix, a canonical non-negative number and CRLF. Returns -1 for anything else.
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int ReadLength(ReadOnlySpan<byte> bytes, ref int position, char prefix)
    {
        if (position >= bytes.Length || bytes[position] != prefix)
        {
            return -1;
        }

        var start = position + 1;
        var end = start;
        var length = 0;
        while (end < bytes.Length && char.IsAsciiDigit((char)bytes[end]))
        {
            length = (10 * length) + (bytes[end++] - '0');
        }

        var digits = end - start;
        var isCanonical = digits == 1 || (digits is > 1 and <= MaxLengthDigits && bytes[start] != '0');
        position = end + CrLfBytes;
        return isCanonical && bytes[end..] is [(byte)'\r', (byte)'\n', ..] ? length : -1;
    }

    // The fast path for what clients almost always send: a well-formed array that has arrived in one piece. It leaves
    // everything else, including every error, to the incremental parser.
    private bool TryReadWholeArray(ReadOnlyMemory<byte> segment, out Arguments request)
    {
        request = default;
        var maxBytes = IsUnauthenticated ? MaxUnauthenticatedRequestBytes : _largeBytes;
        var bytes = segment.Span[..Math.Min(segment.Length, maxBytes)];
        var position = 0;
        var count = ReadLength(bytes, ref position, '*');
        if (count <= 0 || count > _ranges.Length)
        {
            return false;
        }

        for (var i = 0; i < count; i++)
        {
            var length = ReadLength(bytes, ref position, '$');
            if (length < 0 || length + CrLfBytes > bytes.Length - position)
            {
                return false;
            }

            _ranges[i] = (position, length);
            position += length + CrLfBytes;
        }

        request = new Arguments(segment[..position], _ranges, count);
        return true;
    }

    private bool TryReadIncrementally(ref ReadOnlySequence<byte> input, out Arguments request)
    {
        var reader = new SequenceReader<byte>(input);
        reader.Advance(_position);
        while (Error is null && TryReadToken(ref reader))
        {
            _position = (int)reader.Consumed;
            if (limits is not null && _bulkLength >= 0 && IsLarge)
            {
                _large = new LargeRequest(_argumentCount + _remainingArguments, limits);
                return TryReadLarge(ref input, out request);
            }

            if (_remainingArguments > 0 || Error is not null)
            {
                continue;
            }

            var bytes = input.Slice(0, reader.Position);
            var count = _argumentCount;
            input = input.Slice(reader.Position);
            _position = 0;
            _argumentCount = 0;
            if (count > 0)
            {
                request = new Arguments(bytes.IsSingleSegment ? bytes.First : bytes.ToArray(), _ranges, count);
                if (_ranges.Length > MaxReusedRanges)
                {
                    _ranges = new (int, int)[InitialRanges];
                }

                return true;
            }

            // An empty line or array is skipped without a reply.
            reader = new SequenceReader<byte>(input);
        }

        request = default;
        return false;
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
        if (!large.TryMakeRoom(_position, _bulkLength))
        {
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
            Rejection = large.DescribeRejection();
        }
        else
        {
            request = new Arguments(large.Bytes, _ranges, _argumentCount) { OwnsMemory = true };
        }

        _large = null;
        _ranges = new (int, int)[InitialRanges];
        _argumentCount = 0;
        return !large.IsDiscarded;
    }

    // Reads the content of a bulk string, or one line. Returns false if it has not fully arrived.
    private bool TryReadToken(ref SequenceReader<byte> reader)
    {
        if (_bulkLength >= 0)
        {
            if (reader.Remaining < _bulkLength + CrLfBytes)
            {
                return false;
            }

            AddArgument(_position, _bulkLength);
            reader.Advance(_bulkLength + CrLfBytes);
            _bulkLength = -1;
            _remainingArguments--;
            return true;
        }

        _ = reader.TryPeek(out var firstByte);
        var isComplete = reader.TryReadTo(out ReadOnlySpan<byte> line, (byte)'\n');
        var maxBytes = IsUnauthenticated ? MaxUnauthenticatedRequestBytes - _position : MaxLineBytes;
        if ((isComplete ? line.Length : reader.Remaining) > maxBytes)
        {
            Error = firstByte switch
            {
                _ when _remainingArguments > 0 => "too big bulk count string",
                (byte)'*' => "too big mbulk count string",
                _ => "too big inline request",
            };
        }
        else if (isComplete)
        {
            ParseLine(line.TrimEnd((byte)'\r'));
        }

        return isComplete;
    }

    private void ParseLine(ReadOnlySpan<byte> line)
    {
        if (_remainingArguments > 0)
        {
            ParseBulkHeader(line);
        }
        else if (line is [(byte)'*', .. var countText])
        {
            ParseArrayHeader(countText);
        }
        else
        {
            ParseInlineCommand(line);
        }
    }

    private void ParseArrayHeader(ReadOnlySpan<byte> countText)
    {
        if (!Arguments.TryParseInteger(countText, out var count) || count > int.MaxValue)
        {
            Error = "invalid multibulk length";
        }
        else if (IsUnauthenticated && count > MaxUnauthenticatedArguments)
        {
            Error = "unauthenticated multibulk length";
        }
        else
        {
            _remainingArguments = (int)Math.Max(0, count);
        }
    }

    private void ParseBulkHeader(ReadOnlySpan<byte> line)
    {
        if (line is not [(byte)'$', .. var text])
        {
            Error = $"expected '$', got '{(line.IsEmpty ? '\r' : (char)line[0])}'";
        }
        else if (!Arguments.TryParseInteger(text, out var length) || length < 0 || length > MaxBulkBytes)
        {
            Error = "invalid bulk length";
        }
        else if (IsUnauthenticated && length > MaxUnauthenticatedRequestBytes - _position)
        {
            Error = "unauthenticated bulk length";
        }
        else
        {
            _bulkLength = (int)length;
        }
    }

    // Splits a line at spaces and tabs. Quoted arguments may contain them; escape sequences are not supported.
    private void ParseInlineCommand(ReadOnlySpan<byte> line)
    {
        for (var i = 0; i < line.Length; i++)
        {
            if (line[i] is (byte)' ' or (byte)'\t')
            {
                continue;
            }

            var isQuoted = line[i] is (byte)'"' or (byte)'\'';
            var start = isQuoted ? i + 1 : i;
            var length = isQuoted ? line[start..].IndexOf(line[i]) : line[start..].IndexOfAny((byte)' ', (byte)'\t');

            // A closing quote must exist and be followed by whitespace or the end of the line.
            if (isQuoted && (length < 0 || line[(start + length + 1)..] is [not ((byte)' ' or (byte)'\t'), ..]))
            {
                Error = "unbalanced quotes in request";
                return;
            }

            if (length < 0)
            {
                length = line.Length - start;
            }

            AddArgument(_position + start, length);
            i = start + length;
        }
    }

    private void AddArgument(int start, int length)
    {
        if (_argumentCount == _ranges.Length)
        {
            Array.Resize(ref _ranges, 2 * _argumentCount);
        }

        _ranges[_argumentCount++] = (start, length);
    }
}
