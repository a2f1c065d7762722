using System.Buffers.Text;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Unicode;

namespace KvStore.Storage;

/// <summary>
/// The rows of a large JSON document, so that reading or changing one value costs a few of them.
/// </summary>
/// <remarks>
/// <para>
/// A small document is its <see cref="JsonText"/>, in the key's own row. In a large array or object, runs of slots are
/// in <i>parts</i>, and a <i>reference</i> takes the place of each run: a marker that JSON never contains, the part's
/// number, and how many slots it has. With <c>^</c> for the marker, <c>{"a":1,"list":[^1/300,^2/280]}</c> has a list of
/// 580 items in two parts. Replacing each reference with its part gives the document's text.
/// </para>
/// <para>
/// References are slots too. If there are many, runs of them move into further parts, as in a B-tree. Parts are never
/// merged, and one that has lost all slots is deleted. Changes are collected until <see cref="Save"/>.
/// </para>
/// </remarks>
internal sealed class JsonParts(StoredCollection collection)
{
    /// <summary>The size above which text is split. Only a part with one long string or name is larger.</summary>
    public const int MaxBytes = 8 << 10;

    private const byte Marker = 1;
    private const int BytesPerStep = 512;

    private List<(long Number, ReadOnlyMemory<byte>? Text)>? _changes; // Null text deletes a part.
    private bool _isCleared;
    private long _addedCount;
    private long _addedBytes;
    private long _addedTextBytes;

    /// <summary>Returns the number and the count in a reference, or null if the text starts with a value.</summary>
    public static (long Number, int Count)? ReadReference(ReadOnlySpan<byte> text) =>
        text[0] == Marker ? ReadReference(text, out _) : null;

    public static bool HasReferences(ReadOnlySpan<byte> text) => text.Contains(Marker);

    public static void WriteReference(long number, int count, IBufferWriter<byte> output)
    {
        const int MaxReferenceBytes = 32;
        Utf8.TryWrite(
            output.GetSpan(MaxReferenceBytes), CultureInfo.InvariantCulture, $"\u0001{number}/{count}", out var length);
        output.Advance(length);
    }

    /// <summary>Writes stored text with the parts in place of its references.</summary>
    /// <param name="neededBytes">Only this much of the output is valid, because no further parts are read.</param>
    public static void Expand(
        ReadOnlySpan<byte> text,
        Func<long, ReadOnlyMemory<byte>> readPart,
        ArrayBufferWriter<byte> output,
        int neededBytes = int.MaxValue)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack(); // A damaged part could refer to itself.
        while (output.WrittenCount < neededBytes && text.IndexOf(Marker) is >= 0 and var start)
        {
            output.Write(text[..start]);
            Expand(readPart(ReadReference(text[start..], out var length).Number).Span, readPart, output, neededBytes);
            text = text[(start + length)..];
        }

        output.Write(text);
    }

    /// <summary>Returns the number of a part from the name of its row.</summary>
    public static long GetNumber(ReadOnlySpan<byte> name) => BinaryPrimitives.ReadInt64BigEndian(name);

    /// <summary>Returns a stored part, and counts it toward the transaction's limits.</summary>
    public ReadOnlyMemory<byte> Read(long number)
    {
        Span<byte> name = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(name, number);
        var row = collection.Rows.Find(name);
        RedisJson.ThrowIfTooLarge(collection.Transaction);
        return row?.Value ?? throw new InvalidDataException($"A JSON document lacks its part {number}.");
    }

    /// <summary>Deletes all parts, without reading any.</summary>
    public void Clear()
    {
        _changes = null;
        _isCleared = true;
        (_addedCount, _addedBytes, _addedTextBytes) = (0, 0, 0);
    }

    /// <summary>Deletes a stored part, but not those that it refers to.</summary>
    public void Delete(long number, ReadOnlySpan<byte> text)
    {
        (_changes ??= []).Add((number, null));
        Count(text, sign: -1);
    }

    /// <summary>Deletes the parts that stored text refers to, at any depth.</summary>
    public void DeleteReferenced(ReadOnlySpan<byte> text)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();
        while (text.IndexOf(Marker) is >= 0 and var start)
        {
            var number = ReadReference(text[start..], out var length).Number;
            var part = Read(number).Span;
            Delete(number, part);
            DeleteReferenced(part);
            text = text[(start + length)..];
        }
    }

    /// <summary>Gives a stored part other slots, and writes the references that take the place of its own.</summary>
    public void Replace(
        long number, ReadOnlySpan<byte> old, ReadOnlyMemory<byte> slots, int count, IBufferWriter<byte> output)
    {
        slots = ShrinkValues(slots);
        if (slots.Length > MaxBytes)
        {
            Delete(number, old);
            output.Write(Distribute(slots).Span);
            return;
        }

        Count(old, sign: -1);
        Put(number, slots);
        WriteReference(number, count, output);
    }

    /// <summary>Writes the changes, and the document's root.</summary>
    /// <exception cref="JsonException">The document is too large. Nothing has been written.</exception>
    public void Save(ReadOnlyMemory<byte> root)
    {
        var metadata = collection.Metadata;
        root = Shrink(root);
        var partBytes = _isCleared ? 0 : metadata.StringBytes - CountTextBytes(metadata.JsonRoot.Span);
        var length = partBytes + _addedTextBytes + CountTextBytes(root.Span);
        RedisJson.ThrowIfTooLong(length);
        if (_isCleared && metadata.Count > 0)
        {
            collection.Clear();
        }

        foreach (var (number, text) in _changes ?? Enumerable.Empty<(long, ReadOnlyMemory<byte>?)>())
        {
            var name = new byte[sizeof(long)];
            BinaryPrimitives.WriteInt64BigEndian(name, number);
            if (text is null)
            {
                collection.RemoveRow(name);
            }
            else
            {
                collection.PutRow(name, text.Value);
            }
        }

        metadata.Count += _addedCount;
        metadata.CountElements(_addedCount, _addedBytes);
        metadata.StringBytes = (int)length;
        metadata.JsonRoot = UnsafeByteOperations.UnsafeWrap(root);
        collection.MarkModified();
    }

    private static (long Number, int Count) ReadReference(ReadOnlySpan<byte> text, out int length)
    {
        _ = Utf8Parser.TryParse(text[1..], out long number, out var numberBytes);
        _ = Utf8Parser.TryParse(text[(numberBytes + 2)..], out int count, out var countBytes);
        length = numberBytes + countBytes + 2;
        return (number, count);
    }

    // What stored text adds to the length of the document, which leaves out its references.
    private static int CountTextBytes(ReadOnlySpan<byte> text)
    {
        var bytes = text.Length;
        while (text.IndexOf(Marker) is >= 0 and var start)
        {
            ReadReference(text[start..], out var length);
            bytes -= length;
            text = text[(start + length)..];
        }

        return bytes;
    }

    private void Count(ReadOnlySpan<byte> text, int sign)
    {
        _addedCount += sign;
        _addedBytes += sign * text.Length;
        _addedTextBytes += sign * CountTextBytes(text);
    }

    private void Put(long number, ReadOnlyMemory<byte> text)
    {
        (_changes ??= []).Add((number, text));
        Count(text.Span, sign: 1);
    }

    // Returns text of at most MaxBytes that stands for some slots.
    private ReadOnlyMemory<byte> Shrink(ReadOnlyMemory<byte> slots)
    {
        slots = ShrinkValues(slots);
        while (slots.Length > MaxBytes)
        {
            slots = Distribute(slots);
        }

        return slots;
    }

    // Shrinks each large array and object among some slots.
    private ReadOnlyMemory<byte> ShrinkValues(ReadOnlyMemory<byte> slots)
    {
        if (slots.Length <= MaxBytes)
        {
            return slots;
        }

        collection.Transaction.Budget.Steps += slots.Length / BytesPerStep;
        var output = new ArrayBufferWriter<byte>();
        var copied = 0;
        for (var start = 0; start < slots.Length;)
        {
            var (valueStart, end) = JsonText.MeasureSlot(slots.Span[start..]);
            if (end - valueStart > MaxBytes + 2 && slots.Span[start + valueStart] is (byte)'[' or (byte)'{')
            {
                output.Write(slots.Span[copied..(start + valueStart + 1)]);
                copied = start + end - 1;
                output.Write(Shrink(slots[(start + valueStart + 1)..copied]).Span);
            }

            start += end + 1;
        }

        if (copied == 0)
        {
            return slots;
        }

        output.Write(slots.Span[copied..]);
        return output.WrittenMemory;
    }

    // Moves slots into new parts, which are half full so that they can grow, and returns the references to them.
    private ReadOnlyMemory<byte> Distribute(ReadOnlyMemory<byte> slots)
    {
        collection.Transaction.Budget.Steps += slots.Length / BytesPerStep;
        var references = new ArrayBufferWriter<byte>();
        while (!slots.IsEmpty)
        {
            var length = -1;
            var count = 0;
            while (length < Math.Min(slots.Length, MaxBytes / 2))
            {
                var slot = slots.Span[(length + 1)..];
                var end = length + 1 + JsonText.MeasureSlot(slot).End;
                if (end > MaxBytes && count > 0)
                {
                    break;
                }

                length = end;
                count += ReadReference(slot)?.Count ?? 1;
            }

            var number = ++collection.Metadata.LastSequence;
            Put(number, slots[..length]);
            references.Write(references.WrittenCount > 0 ? ","u8 : []);
            WriteReference(number, count, references);
            slots = slots[Math.Min(length + 1, slots.Length)..];
        }

        return references.WrittenMemory;
    }
}
