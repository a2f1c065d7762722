using System.Text.Json;

namespace KvStore.Tests.Harness;

/// <summary>Property accessors that fail the test if the property is missing or has the wrong type.</summary>
internal static class JsonElementExtensions
{
    public static string GetString(this JsonElement json, string name) =>
        GetTypedProperty(json, name, JsonValueKind.String).GetString()!;

    public static long GetInt64(this JsonElement json, string name) =>
        GetTypedProperty(json, name, JsonValueKind.Number).GetInt64();

    public static double GetDouble(this JsonElement json, string name) =>
        GetTypedProperty(json, name, JsonValueKind.Number).GetDouble();

    public static IReadOnlyList<JsonElement> GetArray(this JsonElement json, string name) =>
        [.. GetTypedProperty(json, name, JsonValueKind.Array).EnumerateArray()];

    public static IReadOnlyList<string> GetStrings(this JsonElement json, string name) =>
        [.. json.GetArray(name).Select(item => item.GetString()!)];

    public static bool HasProperty(this JsonElement json, string name) => json.TryGetProperty(name, out _);

    /// <summary>Returns the names of an object's properties in document order.</summary>
    public static string[] GetPropertyNames(this JsonElement json) =>
        [.. json.EnumerateObject().Select(property => property.Name)];

    private static JsonElement GetTypedProperty(JsonElement json, string name, JsonValueKind kind)
    {
        // The message is built only on failure, because formatting a large document on every access is slow.
        if (!json.TryGetProperty(name, out var property))
        {
            Assert.Fail($"The property '{name}' is missing from {json}");
        }

        Assert.Equal(kind, property.ValueKind);
        return property;
    }
}
