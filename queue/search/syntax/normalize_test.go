package syntax

import "testing"

func TestMatchingIgnoresCaseWidthAndAccents(t *testing.T) {
	for _, x := range []struct {
		written, typed string
		found          bool
	}{
		{"Ihr Rückruf", "rückruf", true}, {"Ihr Ru\u0308ckruf", "RÜCKRUF", true}, {"Ihr Rückruf", "ruckruf", true}, {"Ruckruf", "Rückruf", true},
		{"Rück\u00adruf", "Rückruf", true}, {"Ihr Rückruf", "Rück", false}, {"Straße 4", "STRASSE", true}, {"Łódź", "lodz", true},
		{"İstanbul ılık", "istanbul ILIK", true}, {"ΟΔΟΣ", "οδός", true}, {"Счёт №7", "счет", true},
		{"Ｉｎｖｏｉｃｅ　２２", "invoice 22", true}, {"ｶﾞｲﾄﾞ", "ガイド", true}, {"ガイド", "カイト", false},
		{"12月の請求書のご案内", "請求書", true}, {"12月の請求書のご案内", "12", true}, {"請求書", "書求", false},
		{"청구서를 보냅니다", "청구서", true}, {"ใบแจ้งหนี้เดือนนี้", "แจ้งหนี้", true}, {"आपका बिल", "बिल", true}, {"आपका बिल", "बल", false},
		{"שָׁלוֹם לך", "שלום", true}, {"فَاتُورَة جديدة", "فاتورة", true}, {"❤️Sale", "sale", true},
	} {
		if got := ContainsWords(Normalize(x.written), Normalize(x.typed)); got != x.found {
			t.Errorf("%q matches %q = %v, want %v (normalized: %q in %q)", x.typed, x.written, got, x.found, Normalize(x.typed), Normalize(x.written))
		}
	}
	if got := (Term{Kind: Subject, Text: Normalize("請求書 Nr 7")}).String(); got != `subject with "請求書 nr 7"` {
		t.Errorf("String() = %q, want no spaces between the Chinese characters", got)
	}
}
