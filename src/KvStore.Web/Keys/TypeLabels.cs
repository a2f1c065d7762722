using KvStore.Client;

namespace KvStore.Web.Keys;

/// <summary>What the page calls a data type and the parts of its elements.</summary>
/// <param name="Type">One of the <see cref="KeyTypes"/>.</param>
/// <param name="Unit">What the size counts.</param>
/// <param name="Name">The heading of the elements' names.</param>
/// <param name="Value">The heading of their values; null if they have none.</param>
/// <param name="NewName">The label of a new element's name; null if the node assigns it.</param>
internal sealed record TypeLabels(string Type, string Unit, string Name, string? Value, string? NewName)
{
    public static IReadOnlyList<TypeLabels> All { get; } =
    [
        new(KeyTypes.Text, "byte", "Offset", "Value", NewName: null),
        new(KeyTypes.Hash, "field", "Field", "Value", "Field"),
        new(KeyTypes.List, "element", "Index", "Value", NewName: null),
        new(KeyTypes.Set, "member", "Member", Value: null, "Member"),
        new(KeyTypes.SortedSet, "member", "Member", "Score", "Member"),
        new(KeyTypes.Stream, "entry", "ID", "Value", "Field"),
        new(KeyTypes.Json, "byte", "Offset", "Value", NewName: null),
    ];

    public string Title => Type.Replace('_', ' ');

    public static TypeLabels Of(string type) => All.Single(labels => labels.Type == type);

    /// <summary>Formats the size of a key: <c>1 byte</c>, <c>1,204 entries</c>.</summary>
    public static string FormatSize(KeyListing key) => Of(key.Type).Unit switch
    {
        var unit when key.Size == 1 => $"1 {unit}",
        "entry" => $"{key.Size:N0} entries",
        var unit => $"{key.Size:N0} {unit}s",
    };
}
