namespace KvStore.Search;

/// <summary>Reads a point as a document holds it.</summary>
internal static class GeoText
{
    /// <summary>Parses <c>longitude,latitude</c>, or the same with a space; null if that is no valid point.</summary>
    public static GeoPoint? Parse(ReadOnlySpan<byte> text)
    {
        text = text[Ascii.Trim(text)];
        var split = text.Contains((byte)',') ? text.IndexOf((byte)',') : text.IndexOf((byte)' ');
        return split > 0
            && Score.TryParse(text[..split].Trim((byte)' '), out var longitude)
            && Score.TryParse(text[(split + 1)..].Trim((byte)' '), out var latitude)
            && new GeoPoint(longitude, latitude) is { IsValid: true } point
                ? point
                : null;
    }
}
