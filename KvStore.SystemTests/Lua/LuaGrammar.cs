namespace KvStore.SystemTests.Lua;

/// <summary>The rules from which <see cref="LuaPrograms"/> generates programs.</summary>
/// <remarks>
/// A rule has one alternative per line, and <c>$name</c> stands for another rule. <c>@n</c> is one of the variables
/// <c>n1</c> to <c>n3</c>, whose first letter is their type: number, string, array, record, object, function or any
/// (x). A new local hides one of these variables, so every name is always in scope.
/// <para>
/// The rules avoid what Lua leaves unspecified: the order of <c>pairs</c>, the length of an array with holes,
/// addresses, and a table variable that changes while it is being indexed. They also avoid a constant -0, which Lua 5.1
/// confuses with 0, nil as a key, whose error has no line here, and an expression whose last line has no instruction of
/// its own. Loops and functions use up fuel, and strings are truncated, so every program ends soon.
/// </para>
/// </remarks>
internal static class LuaGrammar
{
    /// <summary>Declares the variables, and <c>log</c>, which adds its arguments to the program's result.</summary>
    public const string Prelude = """
        local trace, fuel, zero = {}, 150, 0
        local function show(value, depth)
            if type(value) == 'number' then return string.format('%.17g', value) end
            if type(value) == 'string' then return '"' .. value .. '"' end
            if type(value) ~= 'table' or depth > 2 then return type(value) .. (value == true and '!' or '') end
            local parts = {}
            for key, item in next, value do parts[#parts + 1] = show(key, 3) .. '=' .. show(item, depth + 1) end
            table.sort(parts)
            return '{' .. table.concat(parts, ' ') .. '}'
        end
        local function log(...)
            for i = 1, select('#', ...) do trace[#trace + 1] = show((select(i, ...)), 1) end
            trace[#trace + 1] = ';'
            return ...
        end
        local function step() fuel = fuel - 1 if fuel < 0 then error('out of fuel', 0) end end
        local function id(...) return ... end
        local function handler(name, result) return function(...) step() log(name, ...) return result end end
        local m1, m2 = {}, {__index = {a = 5, m = handler('m', 6)}, __concat = handler('concat', 'c')}
        for i, name in ipairs{'add', 'sub', 'mul', 'div', 'mod', 'pow', 'unm', 'call', 'eq', 'lt'} do
            m2['__' .. name] = handler(name, i)
        end
        local n1, n2, n3, s1, s2, s3, x1, x2, x3 = 1, 2, -7.5, 'a', 'hello world', '10', nil, false, 3
        local a1, a2, a3, r1, r2, r3 = {}, {3, 1, 2}, {5, 5, 4, 1, 9, 2, 8, 2}, {}, {a = 1}, {b = {c = 2}}
        local o1, o2, o3 = setmetatable({1}, m1), setmetatable({2}, m2), setmetatable({3}, m2)
        local f1, f2, f3 = handler('f', 1), function(n) return n end, function(n, s, ...) return #s, ... end
        math.randomseed(1)
        """;

    /// <summary>The rules by name. At the limit of nesting, a recursive rule takes its first alternative.</summary>
    public static readonly Dictionary<string, string> Rules = new()
    {
        ["block"] = """
            $statement;
            $statement;⏎$statement;
            $statement;⏎$statement;⏎$statement;
            """,
        ["statement"] = """
            log(@n, @s, @x)
            log($list)
            log($x)
            log($call)
            log(pcall(function() $block end))
            log(pcall(function() return $call end))
            log(xpcall(function() $block return $list end, function(e) step() return $x, e end))
            $assignment
            $assignment
            $declaration
            $declaration
            $control
            $control
            $metatable
            $mutation
            """,
        ["assignment"] = """
            @n = $n
            @s = ($s):sub(1, 40)
            @x = $x
            @f = $f
            @x, @x, @x = $list
            @n, @n = $n, $n
            @n, @x, @n = @n, @s, @n
            @r.$field = $x
            @r[$key] = $x
            @o.$field = $x
            @o[$key], @r.$field = $list
            r1[s1], s1 = $x, ($s):sub(1, 9)
            @x, r2[s2], s2, r3[s2] = $x, $x, @s, $x
            r3[s3], s3, @x = $x, @s, $list
            do local r = {} local first = r r.$field, r = $x, $r log(first, r) end
            do local r, k = {}, 1 local first = r r[k], r, k = $x, $r, $n log(first, r, k) end
            do local r, k = {}, 1 r[x2 or k], r[k], k = x1 or k, k, x2 and k log(r, k) end
            do local r = {} local first = r; (function() r.$field, r = $x, {} end)() log(first, r) end
            """,
        ["declaration"] = """
            local @n = $n
            local @s = ($s):sub(1, 40)
            local @a = $a
            local @r = $r
            local @f = $f
            local @x
            local @x, @x, @x = $list
            local @n, @x = $n, $list
            local function @f(@n, @s) step() $block return $n end
            local goto, _ENV = $x, {goto = $x, _ENV = 1} log(goto, _ENV.goto, (function() return _ENV, type end)())
            local @o = setmetatable({$integer}, $meta)
            """,
        ["control"] = """
            do $block end
            if $b then $block end
            if $b then $block elseif $x then $block else $block end
            while $b do step() $block end
            while true do step() $block if $b then break end $block end
            repeat step() local @n = $n $block until $b
            repeat step() local n1 = $n @f = function() n1 = n1 + 1 return n1 end if $b then break end until $b
            for @n = $integer, $integer do step() $block end
            for @n = $N, $N, $N do step() log(@n) if $b then $block break end end
            for @n = $integer, $integer, @n do step() $block end
            for n2 = 1, 3 do step() @f = function() n2 = n2 + 1 return n2 end $block end
            for @n, @n in ipairs($a) do step() $block end
            for @s in ($s):gmatch($pattern) do step() log(@s) end
            for @x, @x, @x in $iterator, $list do step() log(x1, x2, x3) $block end
            if $b then return log($list) end
            if $b then error($error) end
            assert($b, $s)
            local function count(n, ...) if n < 1 then return ... end return count(n - 1, n, ...) end log(count(3))
            log(pcall(function() local function fail() error($s, 2) end⏎fail() end))
            log(pcall(loadstring('local a, b = ... return ' .. $source), $list))
            """,
        ["iterator"] = """
            function(x1, x2) step() if not x2 then return 1, x1 end end
            function(x1, x2, x3, ...) step() if not x2 then return 1, x3, ... end end
            function(...) step() return $b or nil, ... end
            setmetatable({}, {__call = function(_, x1, x2, ...) step() return not x2 or nil, x1, ... end})
            next, {$literal}, nil
            """,
        ["source"] = """
            'a + b'
            'a .. b, #a'
            '{...}, a[b]'
            'a < b,\n select("#", ...), a()'
            """,
        ["metatable"] = """
            $meta.__index = $r
            $meta.__index = @o
            $meta.__index = function(x1, x2) step() $block return $x end
            $meta.__newindex = @r
            $meta.__newindex = function(t, x1, x2) step() log(x1, x2) rawset(t, 'a', x2) end
            $meta.$event = function(...) step() log(...) return $n, ... end
            $meta.$event = function(x1, x2, x3, ...) step() log(x1, x2, x3, ...) return $n end
            $meta.$comparison = function(x1, x2) step() log(x1, x2) return $x end
            $meta.$comparison = rawequal
            $meta.$event = setmetatable({}, {__call = handler('callable', 2)})
            $meta.$event = nil
            m1.__eq, m1.__lt, m1.__le = m2.__eq, m2.__lt, m2.__le
            setmetatable(@o, $meta)
            log(getmetatable(@o) == m1, rawget(@o, 'a'), rawequal(@o, @o))
            """,
        ["meta"] = "m1\nm2",
        ["event"] = "__add\n__sub\n__mul\n__div\n__mod\n__pow\n__unm\n__call",
        ["comparison"] = "__eq\n__lt\n__le",
        ["mutation"] = """
            table.insert(@a, $n)
            table.insert(@a, 1, $n)
            local n = $n a1[#a1 + 1] = n
            log(table.remove(@a))
            log(table.remove(@a, $integer))
            local a = $a table.sort(a) log(a)
            local a = $a table.sort(a, function(a, b) log(a, b) return a % 3 < b % 3 end) log(a)
            local a = {unpack($a)} log(pcall(table.sort, a, function(a, b) step() return $b end)) log(a)
            local a = {1, 2, 3} table.insert(a, $integer, $x) log(a)
            local a = {@o, @o, $O} table.sort(a) log(a)
            table.foreachi($a, function(@n, @n) step() $block end)
            math.randomseed($integer)
            """,
        ["list"] = """
            @x
            $x, $x
            $x, $list
            $call
            $x, $call
            $varargs
            """,
        ["x"] = """
            @x
            $n
            $n
            $s
            $s
            $b
            $a
            $r
            @o
            $literal
            @r.$field
            @r[$key]
            @o.$field
            @o[$key]
            ($varargs)
            ($call)
            ($x and $x)
            ($x or $x)
            ($b and $x or $x)
            """,
        ["literal"] = "nil\ntrue\nfalse\n$number\n$string\ncjson.null",
        ["error"] = "$s\n$s, 0\n$n\n{code = $n}\n{err = 'CODE why'}\nnil",
        ["field"] = "a\nb\nc\ngoto",
        ["key"] = "'a'\n@s\n$integer\ntrue\n0.5\n($n .. '')",
        ["b"] = """
            (@n < @n)
            ($N $order $N)
            ($S $order $S)
            (@o $order $O)
            ($x == $x)
            ($x ~= $x)
            (@o == $O)
            (not $x)
            ($b and $b)
            ($b or $b)
            (not ($b or $x))
            """,
        ["order"] = "<\n<=\n>\n>=",
        ["n"] = """
            @n
            @n
            $number
            $integer
            (@n $operator $N)
            ($N $operator @n)
            (id($N) $operator $N)
            ($N $operator⏎id($N))
            ($number $operator $number)
            (@n $operator $N $operator @n)
            (-id($N))
            (@o $operator $O)
            (#$S)
            (#$a)
            (@f($n, $s, $list))
            (tonumber($S) or 1)
            select('#', $list)
            math.$unary($N)
            math.$binary($N, $N)
            math⏎.$binary($N,⏎$n)
            math.random(100)
            bit.$bits($N, $N)
            """,
        ["operator"] = "+\n-\n*\n/\n%\n^",
        ["unary"] = "floor\nceil\nabs\nsqrt\nexp\nlog\nsin\ndeg",
        ["binary"] = "min\nmax\nfmod\npow\nldexp\natan2",
        ["bits"] = "band\nbor\nbxor\nlshift\nrshift\narshift\nrol",
        ["integer"] = "1\n2\n3\n4\n10\nzero\n(-1)\n(-2)",
        ["number"] =
            "1\n7\n255\n0.1\n.5\n19.99\n3.\n1e3\n2E-3\n0x10\n0XfF\n1e15\n1e100\n9007199254740993\n(-3)\n(-2.5)",
        ["s"] = """
            @s
            @s
            $string
            $string
            ($S .. $S):sub(1, 60)
            ($S .. $N .. $S):sub(1, 60)
            ($S ..⏎$N⏎.. $S)⏎:sub(1, 60)
            (@o .. $O and 'c')
            tostring($n)
            type($x)
            (@s):sub($N, $integer)
            @s:$transform()
            string.rep($S, $integer):sub(1, 60)
            (string.gsub($S, $pattern, $replacement)):sub(1, 60)
            string.format($format, $N):sub(1, 60)
            table.concat($a, $S):sub(1, 60)
            redis.call('echo', $n)
            """,
        ["transform"] = "upper\nlower\nreverse",
        ["string"] = """
            'a'
            ''
            "k=v, key=12"
            'f(a(b))c [x]'
            '12'
            ' 0x1F '
            '-1.5e1'
            'inf'
            '\65\t\\\'\.\x41\z\255'
            [[long \n]]
            [==[]] -- "]==]
            --[[ comment ]] "'--"
            """,
        ["pattern"] = """
            '.'
            ''
            '%a+'
            '(%w+)=(%w+)'
            '^%s*(.-)%s*$'
            '^.'
            '[^%d,]*'
            '()l+()'
            '%b()'
            '%f[%w]%w'
            '(.)%1'
            '[a-]'
            '[%]x]?'
            'o-'
            @s
            """,
        ["replacement"] =
            "'-'\n'%0%0'\n'%1'\n'%%'\n$N\n{a = 'x', l = false, k = 1}\n@o\nfunction(...) step() return $x end",
        ["format"] =
            "'%s'\n'%-8s|'\n'%q'\n'%%%d%s'\n'%$flags$width$precision$conversion'\n'%$conversion'\n'%1-d'",
        ["flags"] = "\n-\n+\n0\n#\n \n+0\n#0",
        ["width"] = "\n1\n8\n25",
        ["precision"] = "\n.\n.1\n.3\n.17\n.40",
        ["conversion"] = "d\ni\nu\no\nx\nX\nf\ne\nE\ng\nG",
        ["a"] = """
            @a
            @a
            {}
            {$n, $n; $n,}
            {$n, unpack(@a)}
            {($s):byte(1, -1)}
            """,
        ["r"] = """
            @r
            {a = $x}
            {$field = $x, [$key] = $x}
            {a = 1, $list}
            {$list}
            """,
        ["f"] = """
            @f
            function(@n, @s) step() $block return $n end
            function(@n, @s, @x, @x) step() return $n, $list end
            function(@n, ...) step() $block return $n, ... end
            function(@n, @s, @x, ...) step() $block return $n, $list end
            function(@n, ...) step() return arg.n, arg end
            function(@n, @s) step() return @f($n, $s) end
            """,
        ["call"] = """
            id(@x, @n)
            id($list)
            @f($n, $s, $list)
            @o($list)
            @o:m($list)
            id($F)($n, $s)
            id(⏎id($F))($n,⏎$s)
            select($integer, $list)
            unpack($a, $integer, $integer)
            string.find($S, $pattern, $integer)
            @s:find($S, $N, true)
            @s:match($pattern)
            string.gsub($S, $pattern, $replacement, $integer)
            string.byte($S, $integer, $N)
            tonumber($S, $N)
            math.modf($N)
            math.frexp($N)
            math.random($N, $N)
            cjson.encode($a)
            cjson.decode(cjson.encode({a = $s, b = $a}))
            cmsgpack.unpack(cmsgpack.pack($literal, $n, $s, $a))
            struct.unpack('>i4dB', struct.pack('>i4dB', $integer, $N, 7))
            redis.sha1hex($s)
            redis.pcall('echo', $x)
            """,
    };

    /// <summary>The rules for operands, and what they usually are. Now and then, one is any value instead.</summary>
    public static readonly Dictionary<string, string> Operands = new()
    {
        ["N"] = "$n",
        ["S"] = "$s",
        ["O"] = "@o",
        ["F"] = "$f",
    };
}
