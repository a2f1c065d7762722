namespace KvStore.Web.Keys;

/// <summary>
/// Indents a stored JSON document, or its start. System.Text.Json's writer would need all of it, and escape its emoji.
/// </summary>
internal static class JsonLayout
{
    private const int MaxIndentedDepth = 12;

    /// <param name="json">Without white space between its tokens.</param>
    public static string Indent(string json)
    {
        var text = new StringBuilder();
        var depth = 0;
        var isInString = false;
        var isEscaped = false;
        foreach (var (index, next) in json.Index())
        {
            if (isInString || next == '"')
            {
                isInString ^= next == '"' && !isEscaped;
                isEscaped = next == '\\' && !isEscaped;
                text.Append(next);
                continue;
            }

            var followsOpening = index > 0 && json[index - 1] is '{' or '[';
            var precedesClosing = index + 1 < json.Length && json[index + 1] is '}' or ']';
            _ = next switch
            {
                '{' or '[' when !precedesClosing => text.Append(next).Append(BreakLine(++depth)),
                '}' or ']' when !followsOpening => text.Append(BreakLine(--depth)).Append(next),
                ',' => text.Append(next).Append(BreakLine(depth)),
                ':' => text.Append(": "),
                _ => text.Append(next),
            };
        }

        return text.ToString();

        static string BreakLine(int depth) => "\n".PadRight(1 + (2 * Math.Clamp(depth, 0, MaxIndentedDepth)));
    }
}
