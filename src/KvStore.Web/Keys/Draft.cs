using KvStore.Client;

namespace KvStore.Web.Keys;

/// <summary>A value that is being edited. It outlives its form, so that looking at another key loses nothing.</summary>
public sealed class Draft
{
    /// <summary>A text must be shorter than this. The browser cuts off the rest of what is pasted.</summary>
    public const int MaxLength = 100_000;

    private (string, string, string) _unchanged;

    /// <inheritdoc cref="Reset"/>
    public Draft(int database, KeyListing? key = null, ValueElement? element = null)
    {
        Database = database;
        Reset(key, element);
    }

    public int Database { get; }

    /// <summary>The key as it was when the edit began; null to create one.</summary>
    public KeyListing? Key { get; private set; }

    /// <summary>The element to change; null to add one, or to replace a string.</summary>
    public ValueElement? Element { get; private set; }

    public string NewKey { get; set; } = "";

    public string Type { get; set; } = KeyTypes.Text;

    public string NewName { get; set; } = "";

    public string Value { get; set; } = "";

    public bool HasEscapes { get; set; }

    /// <summary>Whether the draft is on its way, and so must neither change nor be sent again.</summary>
    public bool IsSaving { get; set; }

    /// <summary>Whether the user has typed anything.</summary>
    public bool IsChanged => (NewKey, NewName, Value) != _unchanged;

    public bool IsTooLong => Math.Max(NewName.Length, Value.Length) >= MaxLength;

    public bool AsksForName => Element is null && TypeLabels.Of(Type).NewName is not null;

    /// <summary>Starts over from a stored value.</summary>
    public void Reset(KeyListing? key, ValueElement? element)
    {
        var bytes = element?.ValueBase64 ?? [];
        Key = key;
        Element = element;
        Type = key?.Type ?? Type;
        HasEscapes = !ByteText.IsText(bytes);
        Value = HasEscapes ? ByteText.Format(bytes, isMultiline: true) : Encoding.UTF8.GetString(bytes);
        Value = Type == KeyTypes.Json && JsonLayout.Indent(Value) is { Length: < MaxLength } json ? json : Value;
        _unchanged = (NewKey, NewName, Value);
    }

    /// <summary>Returns what a page of the key now has in place of <see cref="Element"/>, or null.</summary>
    public ValueElement? FindElement(ValuePage page) => page.Key?.Type != Type ? null
        : KeyTypes.IsText(Type) ? page.Elements[0]
        : page.Elements.FirstOrDefault(other => Element?.NameBase64.SequenceEqual(other.NameBase64) == true);

    /// <summary>Returns the request that saves the draft, unless the key has changed.</summary>
    public DataEdit CreateEdit()
    {
        var name = AsksForName ? GetBytes(NewName) : Element?.NameBase64 ?? [];
        var needsSameVersion = KeyTypes.IsText(Type) || Element is not null;
        return new DataEdit(DataEdit.Put, Key?.KeyBase64 ?? GetBytes(NewKey), Type, name, GetBytes(Value))
        {
            IfMatch = Key is null ? null : needsSameVersion ? Key.Etag : "*",
            IfNoneMatch = Key is null ? "*" : null,
        };
    }

    /// <summary>Returns the request that saves the draft over a changed key; null if it does not fit there.</summary>
    /// <param name="current">The key as the user has seen it; null if it has been deleted.</param>
    public DataEdit? CreateOverwrite(KeyListing? current) => current switch
    {
        null when Type == KeyTypes.List && Element is not null => null,
        null => CreateEdit() with { IfMatch = null, IfNoneMatch = "*" },
        _ when current.Type != Type => null,

        // An index must still mean the element that the user has seen. Any other key may be too busy for that.
        _ => CreateEdit() with { IfMatch = Type == KeyTypes.List && Element is not null ? current.Etag : "*" },
    };

    private byte[] GetBytes(string text) => HasEscapes ? ByteText.Parse(text) : Encoding.UTF8.GetBytes(text);
}
