namespace KvStore.Cli.Infrastructure;

/// <summary>Prints rows in left-aligned columns without borders, as kubectl and docker do.</summary>
internal static class TextTable
{
    private const string ColumnSeparator = "  ";

    /// <param name="rows">The header followed by the data rows. All rows have the same number of cells.</param>
    public static void Write(TextWriter output, IReadOnlyList<string[]> rows)
    {
        var widths = rows[0].Select((_, column) => rows.Max(row => row[column].Length)).ToArray();
        foreach (var row in rows)
        {
            var cells = row.Select((cell, column) => cell.PadRight(widths[column]));
            output.WriteLine(string.Join(ColumnSeparator, cells).TrimEnd());
        }
    }
}
