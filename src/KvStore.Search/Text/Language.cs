using System.Text.Unicode;
using Lucene.Net.Tartarus.Snowball;
using Lucene.Net.Tartarus.Snowball.Ext;

namespace KvStore.Search;

/// <summary>A language, which reduces words to their stems with Snowball. Thread-safe.</summary>
internal sealed class Language(string name, Func<SnowballProgram> createStemmer)
{
    private const int MaxWordBytes = 128;

    private static readonly Language[] All =
    [
        new("armenian", () => new ArmenianStemmer()),
        new("basque", () => new BasqueStemmer()),
        new("catalan", () => new CatalanStemmer()),
        new("danish", () => new DanishStemmer()),
        new("dutch", () => new DutchStemmer()),
        new("english", () => new EnglishStemmer()),
        new("finnish", () => new FinnishStemmer()),
        new("french", () => new FrenchStemmer()),
        new("german", () => new GermanStemmer()),
        new("hungarian", () => new HungarianStemmer()),
        new("irish", () => new IrishStemmer()),
        new("italian", () => new ItalianStemmer()),
        new("norwegian", () => new NorwegianStemmer()),
        new("portuguese", () => new PortugueseStemmer()),
        new("romanian", () => new RomanianStemmer()),
        new("russian", () => new RussianStemmer()),
        new("spanish", () => new SpanishStemmer()),
        new("swedish", () => new SwedishStemmer()),
        new("turkish", () => new TurkishStemmer()),
    ];

    [ThreadStatic]
    private static Dictionary<Language, SnowballProgram>? _stemmers;

    public static Language English { get; } = Parse("english");

    public string Name => name;

    /// <exception cref="CommandException">There is no stemmer for the language.</exception>
    public static Language Parse(string text) =>
        Array.Find(All, language => language.Name.Equals(text, StringComparison.OrdinalIgnoreCase))
        ?? throw new CommandException(
            $"Unsupported language `{Command.Truncate(text)}`. The languages are "
            + string.Join(", ", All.Select(language => language.Name)));

    /// <summary>Returns the stem of a word in lower case, which is the word itself if it has no ending.</summary>
    public ReadOnlyMemory<byte> Stem(ReadOnlyMemory<byte> word)
    {
        if (word.Length > MaxWordBytes || !Utf8.IsValid(word.Span))
        {
            return word;
        }

        _stemmers ??= [];
        if (!_stemmers.TryGetValue(this, out var stemmer))
        {
            _stemmers[this] = stemmer = createStemmer();
        }

        var characters = new char[word.Length];
        stemmer.SetCurrent(characters, Encoding.UTF8.GetChars(word.Span, characters));
        stemmer.Stem();
        return Encoding.UTF8.GetBytes(stemmer.CurrentBuffer, 0, stemmer.CurrentBufferLength);
    }
}
