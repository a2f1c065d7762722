namespace KvStore.Search;

/// <summary>Parses the terms of a query that search text: words, phrases, affixes, wildcards and fuzzy words.</summary>
internal sealed class TextParser(QueryReader reader)
{
    private const int MaxFuzzyDistance = 3;
    private const int NanosecondsPerWord = 1_000;

    private static readonly byte[] WordsHead = PostingName.Of(Section.Words);
    private static readonly byte[] StemsHead = PostingName.Of(Section.Stems);

    private readonly QueryContext _context = reader.Context;
    private readonly TextCursor _cursor = reader.Cursor;

    /// <summary>Whether the star at the cursor starts <c>*word</c>.</summary>
    public bool IsAtSuffix => _cursor.Peek(1) == '$' || Words.StartsWithWord(_cursor.Rest.Span[1..]);

    /// <summary>Whether the apostrophe at the cursor starts a phrase, and is not one within a word.</summary>
    public bool IsAtSingleQuotes =>
        (_cursor.Position == 0 || _cursor.Peek(-1) is <= ' ' or ':' or '(' or '|' or '-' or '~')
        && _cursor.Rest.Span[1..].Contains((byte)'\'');

    /// <param name="fields">The text fields to search; null for all.</param>
    /// <returns>Null for a stop word.</returns>
    public Matcher? ParseTerm(HashSet<int>? fields)
    {
        if (fields is null && _context.Index.IsBuilding)
        {
            _context.ThrowIfUnbuilt(_context.Schema.Fields.LastOrDefault(field => field.Type == FieldType.Text));
        }

        if (reader.IsAtWildcard)
        {
            return Expand(TermPattern.Wildcard(Words.ToLower(reader.ReadWildcard())), fields);
        }

        if (_cursor.Current is '"' or '\'')
        {
            return ParsePhrase(fields);
        }

        if (_cursor.Current == '%')
        {
            return ParseFuzzy(fields);
        }

        var hasStarBefore = _cursor.TryRead("*");
        var isParameter = reader.IsAtParameter;
        var word = ReadWord();
        var hasStarAfter = _cursor.Current == '*';
        _cursor.Position += hasStarAfter ? 1 : 0;
        if (hasStarBefore || hasStarAfter)
        {
            return Expand(TermPattern.Affix(word, hasStarBefore, hasStarAfter), fields);
        }

        // A parameter is text and never syntax, so that a program can pass on what its user has typed.
        var words = isParameter && !word.IsEmpty ? Words.Split(word) : [word];
        List<Matcher> parts = [.. words.Where(IsSearched).Select(each => FindForms(each, fields))];
        return Intersect(parts, reader.Options.Slop, reader.Options.IsInOrder);
    }

    /// <summary>Returns the documents that match all parts, or null if there are no parts.</summary>
    public Matcher? Intersect(List<Matcher> parts, long? slop, bool isInOrder) => parts switch
    {
        [] => null,
        [var only] => only,
        _ when slop is null && !isInOrder => TagRangeMatcher.Combine(_context, parts) switch
        {
            [var only] => only,
            var combined => new AndMatcher(_context.Meter, combined),
        },
        _ => new ProximityMatcher(_context.Meter, parts, slop ?? int.MaxValue, isInOrder),
    };

    private bool IsSearched(ReadOnlyMemory<byte> word)
    {
        _context.Meter.Charge(NanosecondsPerWord);
        _context.Meter.Retain(4 * Meter.ItemBytes);
        return reader.Options.KeepsStopWords || !_context.Schema.StopWords.Contains(word);
    }

    private ReadOnlyMemory<byte> ReadWord()
    {
        if (reader.IsAtParameter)
        {
            return Words.ToLower(reader.ReadParameter());
        }

        var word = Words.Read(_cursor.Rest, out var length);
        _cursor.Position += length;
        return length > 0 ? word : throw _cursor.Fail("expected a word");
    }

    private Matcher? ParsePhrase(HashSet<int>? fields)
    {
        var text = _cursor.ReadQuoted();
        if (_cursor.Current == '*')
        {
            _cursor.Position++;
            var prefix = Words.ToLower(TextCursor.Unescape(text));
            return Expand(TermPattern.Affix(prefix, hasStarBefore: false, hasStarAfter: true), fields);
        }

        if (text.IsEmpty && !_context.Schema.Fields.Any(field => field.IndexesEmpty && IsIn(field, fields)))
        {
            throw _cursor.Fail("searching for an empty text needs a field with INDEXEMPTY");
        }

        var words = text.IsEmpty ? [text] : Words.Split(text).Where(IsSearched);
        return Intersect([.. words.Select(word => FindTerm(WordsHead, word, fields))], slop: 0, isInOrder: true);
    }

    private Matcher ParseFuzzy(HashSet<int>? fields)
    {
        var distance = 0;
        while (distance < MaxFuzzyDistance && _cursor.TryRead("%"))
        {
            distance++;
        }

        var word = ReadWord();
        _cursor.Expect(new string('%', distance));
        return Expand(TermPattern.Fuzzy(word, distance), fields);
    }

    // The word itself, the words that have its stem, and the stem as a word.
    private Matcher FindForms(ReadOnlyMemory<byte> word, HashSet<int>? fields)
    {
        List<Matcher> forms = [FindTerm(WordsHead, word, fields)];
        var textFields = _context.Schema.Fields.Where(field => IsIn(field, fields)).ToList();
        if (!reader.Options.IsVerbatim && textFields.FindAll(field => field.IsStemmed) is [_, ..] stemmed)
        {
            var stem = reader.Options.Language.Stem(word);
            forms.Add(FindTerm(StemsHead, stem, fields));
            if (!stem.Span.SequenceEqual(word.Span))
            {
                var isSame = stemmed.Count == textFields.Count;
                forms.Add(FindTerm(WordsHead, stem, isSame ? fields : [.. stemmed.Select(field => field.Number)]));
            }
        }

        return OrMatcher.Create(_context, forms.FindAll(form => form.Estimate(limit: 1) > 0));
    }

    private static bool IsIn(Field field, HashSet<int>? fields) =>
        field.Type == FieldType.Text && fields?.Contains(field.Number) != false;

    private TermMatcher FindTerm(byte[] head, ReadOnlyMemory<byte> term, HashSet<int>? fields) =>
        new TermMatcher(_context, PostingName.WithTerm(head, term.Span), fields);

    private Matcher Expand(TermPattern pattern, HashSet<int>? fields) => OrMatcher.Create(
        _context,
        [.. _context.FindTerms(WordsHead, pattern).Select(prefix => new TermMatcher(_context, prefix, fields))]);
}
