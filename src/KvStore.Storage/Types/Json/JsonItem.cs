using System.Text.Json;

namespace KvStore.Storage;

/// <summary>
/// One value in a <see cref="RedisJson"/>. It is a slice of the stored text until its children are needed, and saving
/// copies that slice unless something in it has changed.
/// </summary>
/// <remarks>
/// A reference to one of the <see cref="JsonParts"/> is an item too, a <i>run</i>, which callers never see. It has the
/// kind of the array or object whose slots it holds, and is loaded when one of them is needed.
/// </remarks>
public sealed class JsonItem
{
    private const int ItemBytes = 112; // With its place in a list.
    private const int MaxSearches = 16;

    private readonly RedisJson? _document;
    private readonly long _part; // 0 unless this is a run.
    private int _count; // With the slots of runs. Valid in a run, and once there are slots.
    private bool _hasRuns;
    private JsonItem? _parent; // The array, the object or the run that has this slot.
    private ReadOnlyMemory<byte> _text; // Outdated if the item has changed and has slots. Empty in an unloaded run.
    private List<JsonItem>? _slots;

    private JsonItem(RedisJson? document, JsonItem? parent, ReadOnlyMemory<byte> name, ReadOnlyMemory<byte> text)
    {
        _document = document;
        _parent = parent;
        QuotedName = name;
        if (parent is not null && JsonParts.ReadReference(text.Span) is { } reference)
        {
            (_part, _count) = reference;
            Kind = parent.Kind;
        }
        else
        {
            SetText(text);
        }
    }

    /// <summary>What the value is.</summary>
    public JsonValueKind Kind { get; private set; }

    /// <summary>The name of an object's member, as a JSON string; otherwise empty.</summary>
    public ReadOnlyMemory<byte> QuotedName { get; }

    /// <summary>The text of a value that is neither an array nor an object.</summary>
    public ReadOnlyMemory<byte> Scalar => _text;

    /// <summary>Whether the value is an array or an object.</summary>
    public bool IsContainer => Kind is JsonValueKind.Array or JsonValueKind.Object;

    /// <summary>The number of an array's items or an object's members, for which no part is read.</summary>
    public int Count
    {
        get
        {
            if (!IsRun)
            {
                GetSlots();
            }

            return _count;
        }
    }

    /// <summary>The number of arrays and objects around the value.</summary>
    public int Depth => _parent is null ? -1 : _parent.Depth + (IsRun ? 0 : 1);

    /// <summary>Whether the value is still in the document.</summary>
    public bool IsAttached => _parent?.IsAttached ?? this == _document?.Top;

    /// <summary>The values in an array or an object, in order; none for a scalar.</summary>
    public IEnumerable<JsonItem> Children => IsContainer
        ? GetSlots().SelectMany(static slot => slot.IsRun ? slot.Children : [slot])
        : [];

    internal bool IsChanged { get; private set; }

    private RedisJson Document => _document!;

    private bool IsRun => _part != 0;

    private int Weight => IsRun ? _count : 1;

    // The top and a run have only slots.
    private bool HasBrackets => IsContainer && !IsRun && this != _document?.Top;

    /// <summary>Returns the item of an array at an index from 0 to below <see cref="Count"/>.</summary>
    public JsonItem this[int index]
    {
        get
        {
            var slots = GetSlots();
            if (!_hasRuns)
            {
                return slots[index];
            }

            Document.Charge(bytes: Math.Min(index, slots.Count));
            foreach (var slot in slots)
            {
                var weight = slot.Weight;
                if (index < weight)
                {
                    return slot.IsRun ? slot[index] : slot;
                }

                index -= weight;
            }

            throw new ArgumentOutOfRangeException(nameof(index));
        }
    }

    /// <summary>Creates a value outside any document, to compare items with.</summary>
    /// <param name="document">What is charged for looking into an array or an object; null for a scalar.</param>
    public static JsonItem Create(JsonText value, RedisJson? document = null) =>
        new(document, parent: null, name: default, value.Bytes);

    /// <summary>Returns the member of an object with a <see cref="QuotedName"/>, or null if there is none.</summary>
    public JsonItem? Find(ReadOnlySpan<byte> quotedName)
    {
        if (Kind != JsonValueKind.Object)
        {
            return null;
        }

        if (IsRun && _slots is null)
        {
            // Searching the bytes is far cheaper than splitting them, and rules out most runs.
            var text = Load().Span;
            Document.Charge(bytes: text.Length / 8);
            if (text.IndexOf(quotedName) < 0 && !JsonParts.HasReferences(text))
            {
                return null;
            }
        }

        var slots = GetSlots();
        Document.Charge(bytes: 4L * slots.Count);
        foreach (var slot in slots)
        {
            if ((slot.IsRun ? slot.Find(quotedName) : slot.QuotedName.Span.SequenceEqual(quotedName) ? slot : null)
                is { } found)
            {
                return found;
            }
        }

        return null;
    }

    /// <summary>Returns a <see cref="Find"/> for a number of names. It may miss members that are added later.</summary>
    public Func<ReadOnlyMemory<byte>, JsonItem?> PrepareToFind(int count)
    {
        // An index needs every member in memory, whereas a search splits only the runs that have the name.
        if (count <= MaxSearches || Kind != JsonValueKind.Object || (long)count * count < Count)
        {
            return name => Find(name.Span);
        }

        Document.Charge(items: Count + count);
        var members = Children.ToDictionary(member => member.QuotedName, KeyComparer.Instance);
        return name => members.GetValueOrDefault(name);
    }

    /// <summary>Returns the value as <see cref="JsonText"/>.</summary>
    /// <param name="expectedBytes">Its length, if that is known.</param>
    public ReadOnlyMemory<byte> ToText(int expectedBytes = 0)
    {
        if (!IsChanged && !JsonParts.HasReferences(_text.Span))
        {
            return _text;
        }

        Document.Transaction.Budget.RequireDedicatedThreadIfLarge(expectedBytes);
        var output = new ArrayBufferWriter<byte>(Math.Max(expectedBytes, _text.Length));
        WriteText(output);
        return output.WrittenMemory;
    }

    /// <summary>Checks that a value could take this one's place, or be some levels further in.</summary>
    /// <exception cref="JsonException">The document would be too deep.</exception>
    public void CheckRoomFor(JsonText value, int levels = 0)
    {
        if (Depth + levels + value.Depth > JsonText.MaxDepth)
        {
            throw new JsonException($"recursion limit exceeded ({JsonText.MaxDepth} levels)");
        }
    }

    /// <summary>Gives the item another value. The caller has to <see cref="CheckRoomFor"/> it.</summary>
    public void Replace(ReadOnlyMemory<byte> text)
    {
        Document.CountAdded(text.Length);
        if (Depth == 0)
        {
            Document.SetRoot(new JsonText(text));
            return;
        }

        DeleteParts();
        _slots?.ForEach(static slot => slot._parent = null);
        _slots = null;
        SetText(text);
        MarkChanged();
    }

    /// <summary>Adds values to an array, before an index or at its end. The caller checks their depth.</summary>
    public void Insert(int index, IEnumerable<ReadOnlyMemory<byte>> texts)
    {
        var next = index < Count ? this[index] : null;
        var owner = next?._parent ?? FindLastRun();
        var slots = owner.GetSlots();
        Document.Charge(bytes: slots.Count);
        JsonItem[] items = [.. texts.Select(text => owner.Adopt(default, text))];
        slots.InsertRange(next is null ? slots.Count : slots.IndexOf(next), items);
        owner.OnResized(items.Length);
    }

    /// <summary>Adds a member that an object lacks at its end. The caller checks its depth.</summary>
    public void Add(ReadOnlyMemory<byte> quotedName, ReadOnlyMemory<byte> text)
    {
        var owner = FindLastRun();
        owner.GetSlots().Add(owner.Adopt(quotedName, text));
        owner.OnResized(1);
    }

    /// <summary>Removes a value that is not the root from its array or object.</summary>
    public void Remove()
    {
        Document.Charge(items: 1, bytes: _parent!._slots!.Count);
        _parent._slots.Remove(this);
        _parent.OnResized(-Weight);
        Detach();
    }

    /// <summary>Removes the items of an array that are before one index, and those from another on.</summary>
    public void Keep(int start, int end)
    {
        Document.Charge(items: GetSlots().Count);
        var kept = new List<JsonItem>();
        var position = 0;
        foreach (var slot in GetSlots())
        {
            var next = position + slot.Weight;
            if (Math.Max(position, start) >= Math.Min(next, end))
            {
                slot.Detach();
                MarkChanged();
            }
            else
            {
                kept.Add(slot);
                if (position < start || next > end)
                {
                    slot.Keep(start - position, end - position);
                }
            }

            position = next;
        }

        _slots = kept;
        _count = kept.Sum(static slot => slot.Weight);
    }

    /// <summary>Compares two values. The order of an object's members does not matter.</summary>
    /// <param name="isSameNumber">Compares the texts of two numbers.</param>
    public bool IsEqual(JsonItem other, Func<ReadOnlySpan<byte>, ReadOnlySpan<byte>, bool> isSameNumber)
    {
        (_document ?? other._document)?.Charge(items: 1, bytes: Math.Min(_text.Length, other._text.Length));
        return Kind == other.Kind && Kind switch
        {
            JsonValueKind.Number => isSameNumber(_text.Span, other._text.Span),
            JsonValueKind.Array => Count == other.Count
                && Children.Zip(other.Children).All(pair => pair.First.IsEqual(pair.Second, isSameNumber)),
            JsonValueKind.Object => Count == other.Count
                && other.PrepareToFind(Count) is var find
                && Children.All(member => find(member.QuotedName)?.IsEqual(member, isSameNumber) == true),
            _ => _text.Span.SequenceEqual(other._text.Span),
        };
    }

    internal static JsonItem CreateTop(RedisJson document, ReadOnlyMemory<byte> root, bool isChanged) =>
        new(document, parent: null, name: default, root) { Kind = JsonValueKind.Array, IsChanged = isChanged };

    /// <summary>Hands the runs that have changed to the parts, and returns the stored text of the top.</summary>
    internal ReadOnlyMemory<byte> Store()
    {
        if (_slots is null)
        {
            return _text;
        }

        var output = new ArrayBufferWriter<byte>(_text.Length + JsonNumber.MaxBytes);
        WriteSlots(output, static (slot, output) => slot.WriteStored(output));
        return output.WrittenMemory;
    }

    private void SetText(ReadOnlyMemory<byte> text)
    {
        _text = text;
        Kind = (char)text.Span[0] switch
        {
            '{' => JsonValueKind.Object,
            '[' => JsonValueKind.Array,
            '"' => JsonValueKind.String,
            't' => JsonValueKind.True,
            'f' => JsonValueKind.False,
            'n' => JsonValueKind.Null,
            _ => JsonValueKind.Number,
        };
    }

    private ReadOnlyMemory<byte> Load() => _text.IsEmpty ? _text = Document.Parts.Read(_part) : _text;

    private List<JsonItem> GetSlots()
    {
        if (_slots is not null)
        {
            return _slots;
        }

        var rest = HasBrackets ? _text[1..^1] : Load();
        Document.Charge(bytes: rest.Length);
        _slots = [];
        _count = 0;
        _hasRuns = false;
        while (!rest.IsEmpty)
        {
            Document.Charge(items: 1, memoryBytes: ItemBytes);
            var (valueStart, end) = JsonText.MeasureSlot(rest.Span);
            var slot = new JsonItem(_document, this, rest[..Math.Max(valueStart - 1, 0)], rest[valueStart..end]);
            _slots.Add(slot);
            _count += slot.Weight;
            _hasRuns |= slot.IsRun;
            rest = rest[Math.Min(end + 1, rest.Length)..];
        }

        return _slots;
    }

    private JsonItem FindLastRun() => GetSlots() is [.., { IsRun: true } last] ? last.FindLastRun() : this;

    private JsonItem Adopt(ReadOnlyMemory<byte> name, ReadOnlyMemory<byte> text)
    {
        Document.CountAdded(name.Length + text.Length);
        Document.Charge(memoryBytes: ItemBytes);
        return new JsonItem(_document, this, name, text);
    }

    private void OnResized(int addedCount)
    {
        MarkChanged();
        for (var item = this; item is not null; item = item.IsRun ? item._parent : null)
        {
            item._count += addedCount;
        }
    }

    private void MarkChanged()
    {
        for (var item = this; item is { IsChanged: false }; item = item._parent)
        {
            item.IsChanged = true;
        }
    }

    private void Detach()
    {
        DeleteParts();
        _parent = null;
    }

    private void DeleteParts()
    {
        if (IsRun)
        {
            Document.Parts.Delete(_part, Load().Span);
        }

        if (_slots is null)
        {
            Document.Parts.DeleteReferenced(_text.Span);
        }
        else
        {
            _slots.ForEach(static slot => slot.DeleteParts());
        }
    }

    private void WriteText(ArrayBufferWriter<byte> output)
    {
        if (IsChanged && _slots is not null)
        {
            WriteSlots(output, static (slot, output) => slot.WriteText(output));
        }
        else
        {
            JsonParts.Expand(Load().Span, ReadPart, output);
        }

        ReadOnlyMemory<byte> ReadPart(long number)
        {
            Document.Transaction.Budget.RequireDedicatedThreadIfLarge(output.WrittenCount);
            return Document.Parts.Read(number);
        }
    }

    private void WriteStored(ArrayBufferWriter<byte> output)
    {
        if (IsRun && IsChanged)
        {
            Document.Parts.Replace(_part, _text.Span, Store(), Count, output);
        }
        else if (IsRun)
        {
            JsonParts.WriteReference(_part, _count, output);
        }
        else if (IsChanged && _slots is not null)
        {
            WriteSlots(output, static (slot, output) => slot.WriteStored(output));
        }
        else
        {
            output.Write(_text.Span);
        }
    }

    private void WriteSlots(ArrayBufferWriter<byte> output, Action<JsonItem, ArrayBufferWriter<byte>> writeValue)
    {
        foreach (var empty in _slots!.FindAll(static slot => slot is { IsRun: true, IsChanged: true, Count: 0 }))
        {
            empty.Remove();
        }

        output.Write(HasBrackets ? _text.Span[..1] : []);
        for (var i = 0; i < _slots.Count; i++)
        {
            output.Write(i > 0 ? ","u8 : []);
            if (!_slots[i].QuotedName.IsEmpty)
            {
                output.Write(_slots[i].QuotedName.Span);
                output.Write(":"u8);
            }

            writeValue(_slots[i], output);
        }

        output.Write(HasBrackets ? _text.Span[^1..] : []);
    }
}
