using System.IO.Hashing;
using System.Runtime.InteropServices;
using System.Text.Json;
using System.Text.Unicode;

namespace KvStore.Storage;

/// <summary>Converts a client's JSON to <see cref="JsonText"/>, in one pass.</summary>
internal ref struct JsonCanonicalizer
{
    private readonly ReadOnlySpan<byte> _input;
    private readonly FloatPrecision _precision;
    private readonly List<ulong> _nameHashes = []; // Of the members so far of all objects that are open.
    private Utf8JsonReader _reader;
    private byte[] _output;
    private int _length;
    private int _depth;

    public JsonCanonicalizer(ReadOnlySpan<byte> input, FloatPrecision precision)
    {
        // Editors on Windows start a file with a byte order mark.
        _input = input.StartsWith(Encoding.UTF8.Preamble) ? input[Encoding.UTF8.Preamble.Length..] : input;
        _precision = precision;
        _reader = new Utf8JsonReader(_input, new JsonReaderOptions { MaxDepth = JsonText.MaxDepth + 1 });
        _output = new byte[_input.Length];
    }

    /// <inheritdoc cref="JsonText.Parse"/>
    public JsonText Run()
    {
        if (!Utf8.IsValid(_input))
        {
            Utf8.ToUtf16(_input, new char[_input.Length], out var validBytes, out _, replaceInvalidSequences: false);
            throw CreateError(validBytes, "the text is not UTF-8");
        }

        try
        {
            _reader.Read();
            WriteValue(FloatPrecision.None);
            _reader.Read(); // It refuses anything but white space.
        }
        catch (JsonException e) when (e is { LineNumber: { } line, BytePositionInLine: { } column })
        {
            // The later sentences are about the reader's options, and repeat the position.
            var reason = _input.Trim(" \t\r\n"u8).IsEmpty ? "it is empty" : e.Message.Split(". ")[0];
            throw CreateError(line, column, reason);
        }

        return new JsonText(_output.AsMemory(0, _length), _depth);
    }

    private static JsonException CreateError(long line, long column, string reason) =>
        new($"invalid JSON at line {line + 1} column {column + 1}: {reason}");

    private readonly JsonException CreateError(long offset, string reason)
    {
        var before = _input[..(int)offset];
        return CreateError(before.Count((byte)'\n'), before.Length - before.LastIndexOf((byte)'\n') - 1, reason);
    }

    private void WriteValue(FloatPrecision precision)
    {
        switch (_reader.TokenType)
        {
            case JsonTokenType.StartObject:
                WriteObject();
                break;
            case JsonTokenType.StartArray:
                WriteArray();
                break;
            case JsonTokenType.String:
                WriteString();
                break;
            case JsonTokenType.Number when precision != FloatPrecision.None:
            case JsonTokenType.Number when !JsonNumber.IsCanonical(_reader.ValueSpan):
                WriteDouble(precision);
                break;
            default:
                Write(_reader.ValueSpan);
                break;
        }
    }

    private void WriteArray()
    {
        var start = Open("["u8);
        var precision = _precision;
        while (_reader.Read() && _reader.TokenType != JsonTokenType.EndArray)
        {
            Write(_length > start ? ","u8 : []);

            // As in Redis, an item that is no number ends the rounding.
            precision = _reader.TokenType == JsonTokenType.Number ? precision : FloatPrecision.None;
            WriteValue(precision);
        }

        Write("]"u8);
    }

    private void WriteObject()
    {
        var start = Open("{"u8);
        var outerCount = _nameHashes.Count;
        while (_reader.Read() && _reader.TokenType != JsonTokenType.EndObject)
        {
            Write(_length > start ? ","u8 : []);
            var nameStart = _length;
            WriteString();
            _nameHashes.Add(XxHash3.HashToUInt64(_output.AsSpan(nameStart.._length)));
            Write(":"u8);
            _reader.Read();
            WriteValue(FloatPrecision.None);
        }

        var hashes = CollectionsMarshal.AsSpan(_nameHashes)[outerCount..];
        hashes.Sort();
        HashSet<ulong>? repeated = null;
        for (var i = 1; i < hashes.Length; i++)
        {
            if (hashes[i] == hashes[i - 1])
            {
                (repeated ??= []).Add(hashes[i]);
            }
        }

        if (repeated is not null)
        {
            RemoveRepeatedNames(start, repeated);
        }

        _nameHashes.RemoveRange(outerCount, hashes.Length);
        Write("}"u8);
    }

    // A name keeps its first place, and gets its last value. Only those with a repeated hash take memory for that.
    private void RemoveRepeatedNames(int start, HashSet<ulong> repeatedHashes)
    {
        ReadOnlyMemory<byte> text = _output.AsSpan(start.._length).ToArray();
        var lastMembers = new Dictionary<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>(KeyComparer.Instance);
        foreach (var (name, member) in SplitMembers(text).Where(member => MayRepeat(member.Name)))
        {
            lastMembers[name] = member;
        }

        _length = start;
        foreach (var (name, member) in SplitMembers(text))
        {
            var kept = member;
            if (!MayRepeat(name) || lastMembers.Remove(name, out kept))
            {
                Write(_length > start ? ","u8 : []);
                Write(kept.Span);
            }
        }

        bool MayRepeat(ReadOnlyMemory<byte> name) => repeatedHashes.Contains(XxHash3.HashToUInt64(name.Span));

        static IEnumerable<(ReadOnlyMemory<byte> Name, ReadOnlyMemory<byte> Text)> SplitMembers(
            ReadOnlyMemory<byte> rest)
        {
            while (!rest.IsEmpty)
            {
                var (valueStart, end) = JsonText.MeasureSlot(rest.Span);
                yield return (rest[..(valueStart - 1)], rest[..end]);
                rest = rest[Math.Min(end + 1, rest.Length)..];
            }
        }
    }

    private int Open(ReadOnlySpan<byte> bracket)
    {
        _depth = Math.Max(_depth, _reader.CurrentDepth + 1);
        if (_depth > JsonText.MaxDepth)
        {
            throw CreateError(_reader.TokenStartIndex, $"recursion limit exceeded ({JsonText.MaxDepth} levels)");
        }

        Write(bracket);
        return _length;
    }

    private void WriteString()
    {
        var quoted = _input.Slice((int)_reader.TokenStartIndex, _reader.ValueSpan.Length + 2);
        if (!_reader.ValueIsEscaped)
        {
            Write(quoted);
            return;
        }

        try
        {
            var text = new byte[quoted.Length];
            Write(JsonText.Quote(text.AsSpan(0, _reader.CopyString(text))).Span);
        }
        catch (InvalidOperationException)
        {
            throw CreateError(_reader.TokenStartIndex, "the string has half of a surrogate pair");
        }
    }

    private void WriteDouble(FloatPrecision precision)
    {
        var number = JsonNumber.Round(JsonNumber.ToDouble(_reader.ValueSpan), precision);
        if (!double.IsFinite(number))
        {
            var format = precision == FloatPrecision.None ? "a double" : $"{precision}";
            throw CreateError(_reader.TokenStartIndex, $"value out of range for {format}");
        }

        Span<byte> text = stackalloc byte[JsonNumber.MaxBytes];
        Write(text[..JsonNumber.Format(number, text)]);
    }

    // Only a number can be longer than it was in the input.
    private void Write(scoped ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length > _output.Length - _length)
        {
            Array.Resize(ref _output, _length + (_length / 2) + bytes.Length);
        }

        bytes.CopyTo(_output.AsSpan(_length));
        _length += bytes.Length;
    }
}
