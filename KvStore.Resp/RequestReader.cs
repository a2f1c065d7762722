namespace KvStore.Resp;

/// <summary>
/// Takes requests out of what a client sends: arrays of bulk strings (RESP), or the words of a line, as a person types
/// them. It goes on where it stopped when the rest of a request comes, so one in many pieces costs no more than one in
/// a few.
/// </summary>
internal sealed class RequestReader
{
    private const int BytesMax = 8 << 20;
    private const int StrangersBytesMax = 16 << 10;
    private const int ArgumentsMax = 100_000;
    private const int LineBytesMax = 64 << 10;
    private const int KeptPlaces = 1_000;

    private (int Start, int Length)[] _places = new (int, int)[8];
    private int _count;
    private int _missing; // Arguments that have not come yet.
    private int _bulkLength = -1; // Of the one that is coming.
    private int _position;

    /// <summary>What is wrong with what came, in Redis's words: nothing behind it can be read.</summary>
    public string? Error { get; private set; }

    /// <summary>Whether the client has yet to show the password: until then it gets little memory.</summary>
    public bool IsUnauthenticated { get; set; }

    /// <summary>Takes the next request, if all of it is there.</summary>
    /// <param name="input">What has come and was not taken yet; afterwards without the request.</param>
    /// <param name="request">It points into <paramref name="input"/>, and is good until the next call.</param>
    public bool TryRead(ref ReadOnlySequence<byte> input, out Arguments request)
    {
        var rest = new SequenceReader<byte>(input);
        rest.Advance(_position);
        while (Error is null && TryReadPart(ref rest))
        {
            _position = (int)rest.Consumed;
            if (_missing > 0 || Error is not null)
            {
                continue;
            }

            var whole = input.Slice(0, rest.Position);
            var places = _places;
            var count = _count;
            input = input.Slice(rest.Position);
            _position = 0;
            _count = 0;
            if (count > 0)
            {
                request = new Arguments(whole.IsSingleSegment ? whole.First : whole.ToArray(), places, count);
                _places = places.Length > KeptPlaces ? new (int, int)[8] : places;
                return true;
            }

            rest = new SequenceReader<byte>(input);
        }

        request = default;
        return false;
    }

    // An argument, or a line.
    private bool TryReadPart(ref SequenceReader<byte> rest)
    {
        if (_bulkLength >= 0)
        {
            if (rest.Remaining < _bulkLength + 2)
            {
                return false;
            }

            Add(_position, _bulkLength);
            rest.Advance(_bulkLength + 2);
            _bulkLength = -1;
            _missing = _missing - 1;
            return true;
        }

        _ = rest.TryPeek(out var first);
        var isWhole = rest.TryReadTo(out ReadOnlySpan<byte> line, (byte)'\n');
        if ((isWhole ? line.Length : rest.Remaining) > LineBytesMax)
        {
            Error = _missing > 0 ? "too big bulk count string"
                : first == '*' ? "too big mbulk count string"
                : "too big inline request";
        }
        else if (isWhole)
        {
            ReadLine(line.TrimEnd((byte)'\r'));
        }

        return isWhole;
    }

    private void ReadLine(ReadOnlySpan<byte> line)
    {
        if (_missing > 0)
        {
            var bytes = 0L;
            Error = line is not [(byte)'$', .. var size]
                    ? $"expected '$', got '{(line.IsEmpty ? '\r' : (char)line[0])}'"
                : !Arguments.TryParseInteger(size, out bytes) || bytes < 0 || bytes > BytesMax - _position
                    ? "invalid bulk length"
                : IsUnauthenticated && bytes > StrangersBytesMax - _position ? "unauthenticated bulk length"
                : null;
            _bulkLength = (int)bytes;
        }
        else if (line is [(byte)'*', .. var count])
        {
            Error = !Arguments.TryParseInteger(count, out var arguments) || arguments > ArgumentsMax
                ? "invalid multibulk length"
                : null;
            _missing = (int)Math.Max(0, arguments);
        }
        else
        {
            ReadWords(line);
        }
    }

    // A word in quotes may have spaces; there are no escapes.
    private void ReadWords(ReadOnlySpan<byte> line)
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
            if (isQuoted && (length < 0 || line[(start + length + 1)..] is [not ((byte)' ' or (byte)'\t'), ..]))
            {
                Error = "unbalanced quotes in request";
                return;
            }

            length = length < 0 ? line.Length - start : length;
            Add(_position + start, length);
            i = start + length;
        }
    }

    private void Add(int start, int length)
    {
        if (_count == _places.Length)
        {
            Array.Resize(ref _places, 2 * _count);
        }

        _places[_count++] = (start, length);
    }
}
